"""The options and the argument handling that all commands share, and the command `outrider metrics`."""

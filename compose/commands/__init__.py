"""The `outrider` commands, one module per command."""

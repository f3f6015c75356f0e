"""Starts the `outrider` command. It is installed beside the other packages, under a name that is ours alone."""

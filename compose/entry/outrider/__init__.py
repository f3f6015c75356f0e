"""The `outrider` command and the Python API. It is installed beside the other packages, under a name that is ours alone."""

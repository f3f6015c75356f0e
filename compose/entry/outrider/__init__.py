"""The `outrider` command and the Python API, installed beside the other packages under a unique name."""

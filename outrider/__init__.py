"""Starts the `outrider` command. The code is in the packages beside this one."""

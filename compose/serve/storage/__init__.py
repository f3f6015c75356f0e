"""The state folder of `serve`, and the files in it that survive a restart."""

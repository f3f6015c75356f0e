"""Reads HCL: the agent's configuration files, and job files."""

"""Runs a monitored cluster as local processes."""

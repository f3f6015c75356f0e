"""Calls a running Alertmanager, and reads operators' Alertmanager configurations."""

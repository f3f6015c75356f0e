"""Alerting for Nomad: rules for Prometheus, a configuration for Alertmanager, and a runbook for each alert.

docs/contributing/architecture.md describes the folders.
"""

"""Reads outrider.yaml."""

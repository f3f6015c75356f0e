"""Holds the package `outrider`, which is installed at the top level."""

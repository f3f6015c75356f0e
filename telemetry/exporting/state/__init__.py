"""The settings of the exporter, and what it has read."""

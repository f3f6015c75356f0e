"""The metric catalogue, the exporter, service discovery, and the code that all packages share."""

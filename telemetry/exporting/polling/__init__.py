"""The exporter's threads. Each polls one source, evaluates alerts, or saves state."""

"""Records the values of a process's own metrics, and writes them in Prometheus' text format or as JSON."""

"""`outrider serve`: the exporter, the discovery and the runbook pages in one process."""

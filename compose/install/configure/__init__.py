"""`outrider configure`: queries a running cluster and its monitoring, and writes outrider.yaml."""

"""`outrider configure`: asks a running cluster and what watches it, and writes outrider.yaml."""

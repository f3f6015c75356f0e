"""Read-only inspection of a cluster: `check`, `top` and `why`."""

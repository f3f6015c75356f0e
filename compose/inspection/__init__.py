"""Looks at a cluster and changes nothing: `check`, `top` and `why`."""

"""Clusters on this machine, and the drill that breaks them."""

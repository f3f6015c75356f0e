"""A watched cluster as processes of this machine."""

"""Decides which cluster and region a command talks to. docs/operate/clusters.md has the rules."""

"""Clients of Nomad's and Prometheus' HTTP APIs, with their tokens, certificates and time limits."""

"""Consul: its API, what the agent registers there, and how agents find each other through it."""

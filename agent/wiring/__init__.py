"""Builds a server from the agent's configuration: its Raft, its gossip, and the bootstrap of a new cluster."""

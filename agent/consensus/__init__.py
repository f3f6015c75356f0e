"""Raft: the replicated log, its files on disk, and the connections between the servers."""

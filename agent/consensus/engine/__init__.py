"""Raft for one server. `engine.py` holds the parts; each other file is one of them."""

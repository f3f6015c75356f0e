"""A running server: its leadership, its scheduling workers, and the members of its cluster."""

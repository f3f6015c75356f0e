"""Asks the servers of a region, and decides whether agents may be stopped and how a lost quorum is recovered."""

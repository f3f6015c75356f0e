"""Turns an evaluation into a plan: which allocations to stop, update and place, and on which nodes."""

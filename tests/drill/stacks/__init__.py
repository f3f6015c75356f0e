"""Monitoring stacks for a drill: several of them watch one cluster, and each gets its own verdict."""

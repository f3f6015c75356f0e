"""The client: it registers its node, and runs the allocations that the servers assign to it."""

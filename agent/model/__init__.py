"""The values that the agent stores and sends, such as jobs, nodes and allocations, with their defaults and limits."""

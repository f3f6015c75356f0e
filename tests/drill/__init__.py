"""The drill: injects faults into a disposable cluster, and scores the notifications that arrive."""

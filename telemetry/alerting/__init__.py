"""The alerts of `outrider serve`: their definitions, and the store that opens, groups and ends their records.

An evaluator gives the `store` its `results`. `lifecycle` has the state machine of one subject, and `incidents` decides
which records share a notification. Pure apart from the store's lock.
"""

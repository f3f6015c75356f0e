"""The random drill: a seed draws jobs, operations and faults, and a judge compares the notifications with the truth.

Pure: `plan` draws, `record` holds what happened, `truth` finds the outages, `pages` reads the notifications, `judge`
compares both, and `report` prints. The other modules run the cluster.
"""

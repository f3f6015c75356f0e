"""The random drill: a seed draws jobs, operations and faults, and a judge compares the notifications with the truth.

Pure: `plan` and `scenes` draw, `record` holds what happened, `truth` and `cluster_truth` find the outages, `pages` and
`incidents` read the notifications, `judge` compares both with `cluster_judge` and `job_incidents`, and `report` prints.
The other modules run the cluster.
"""

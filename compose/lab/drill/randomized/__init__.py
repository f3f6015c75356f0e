"""The random drill: a seed draws jobs, operations and faults, and a judge compares the notifications with the truth.

Pure: `plan`, `scenes` and `lasting` draw, `record` holds what happened, `truth`, `cluster_truth` and `warning_truth`
find the faults, `pages` and `incidents` read the notifications, `judge` compares both with `cluster_judge`,
`warning_judge`, `job_incidents` and `flapping`, and `report` prints. The other modules run the cluster.
"""

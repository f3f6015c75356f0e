"""The random drill: a seed draws jobs, operations and faults, and `tests.drill.judge` judges the notifications.

These modules are pure, and the others run the cluster:

- `plan`, `scenes` and `lasting` draw, and `record` holds what happened.
- `truth`, `cluster_truth` and `warning_truth` measure the outages. The `*_subjects` add the promise for each.
- `message_reader` and `pager_reader` read the notifications.
- `judgement` calls the judge and the drill's own `*_checks`, and `report` prints the result.
"""

"""Direct delivery: `outrider serve` sends the alerts of its outbox to every Alertmanager.

Each Alertmanager has one `sender`. It compares the outbox with its `mirror` of that Alertmanager, and posts the difference.
"""

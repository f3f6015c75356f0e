"""Direct delivery: `outrider serve` sends its alerts to every Alertmanager.

The `outbox` decides which alerts an Alertmanager should have, by the rules in `timing`. One `sender` for each
Alertmanager compares that with the alerts that it has, and posts the difference.
"""

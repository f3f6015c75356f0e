"""What the manual of the last release shows, and today's product lacks. `test_last_manual.py` finds these names.

The newest section of the changelog must have each one in backticks, with its upgrade step. A release empties the list.
"""

BREAKS = [
    "outrider drill",
    "outrider exporter",
    "delivery: relay",
    "exporters",
    "outrider_alert",
    "rules.NomadJobDown.memory",
    "rules.NomadQuorumAtRisk.removal",
]

"""The names that `telemetry` had in earlier releases. `telemetry/former_names.py` explains the table."""

FORMER_NAMES = {
    "catalogue.deviations:AFTER_A_START": "former.rebuilt",
    "catalogue.deviations:HOOKS": "former.rebuilt",
    "catalogue.deviations:KNOWN_MEMBERS": "former.rebuilt",
    "catalogue.deviations:MEASURED_WHEN_ASKED": "former.rebuilt",
    "catalogue.deviations:MEMBERS_COUNTED": "former.rebuilt",
    "catalogue.deviations:NOTHING_TO_APPLY": "former.rebuilt",
    "catalogue.deviations:NO_CORE_SCHEDULER": "former.rebuilt",
    "catalogue.deviations:NO_LONGER_BLOCKED": "former.rebuilt",
    "catalogue.deviations:PEERS_TWICE": "former.rebuilt",
    "catalogue.deviations:RAFT_CONNECTIONS": "former.rebuilt",
    "catalogue.deviations:RECONCILED": "former.rebuilt",
    "catalogue.deviations:SIZE": "former.rebuilt",
    "catalogue.deviations:SNAPSHOT_INDEX": "former.rebuilt",
    "catalogue.deviations:SOONER": "former.rebuilt",
    "former_names:attributes_of": "former.rebuilt",
}

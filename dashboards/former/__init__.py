"""The names that `dashboards` had in earlier releases. `telemetry/former_names.py` explains the table."""

FORMER_NAMES = {
    "elections": "shared",
    "elections:candidates": "shared:elections_started",
    "panel:Panel.__init__(about, good, bad)": "former.rebuilt:make_panel",
    "panel:Panel.text": "former.rebuilt",
    "server_states:SERVER_STATES": "former.rebuilt",
    "server_states:server_state": "former.rebuilt",
}

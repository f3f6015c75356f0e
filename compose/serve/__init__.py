"""`outrider serve`: one process that watches each region, sends its alerts, and answers on one port.

`telemetry/exporting` reads Nomad and decides the alerts. This package sends them: from the `outbox`, either to
`alertmanager` or through `notify`. It also keeps the `evidence` of incidents, and shows it on the `web` pages.
The modules beside these folders have the process, its plan, its files and its HTTP routes.
"""

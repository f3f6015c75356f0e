"""`outrider serve`: one process that watches each region, sends its alerts, and answers on one port.

`telemetry/watching` reads Nomad and decides the alerts. This package groups them into `incidents`, writes their
`messages`, and sends them either to `alertmanager` or through `notify`. It also keeps the `evidence` of incidents, and
shows it on the `web` pages.
`running` has the process and its plan, `sending` the delivery threads, `storage` the files and `access` the keys.
`http` has the routes, and `queries` decides what a caller may read.
"""

"""`outrider serve --notify`: notifications without Alertmanager.

`memory` has the incidents, and what each `service` was told. `due` derives a service's next message, and `texts` writes it.
The `notifier` sends it when the `schedule` of that service allows.
"""

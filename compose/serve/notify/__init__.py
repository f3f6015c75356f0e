"""`outrider serve --notify`: notifications without Alertmanager.

The outbox decides which alerts fire. `grouping` decides when a person is notified, `texts` writes the
notification, and the `backlog` keeps it until each `service` has accepted it. Its `schedule` decides what a service gets next.
"""

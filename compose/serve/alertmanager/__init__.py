"""`outrider serve` posts the state of its incidents to every Alertmanager, and leaves the messages to them.

`wanted` gives the alerts that they should have. Each Alertmanager has one `sender`, which posts the `difference` to its `holdings`.
A person's `answers` are silences in Alertmanager, so either `serve` can take them. The `silencer` extends and lifts them.
"""

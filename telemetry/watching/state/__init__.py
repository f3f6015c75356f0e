"""The state of one region: its settings, the latest responses, and what is saved for a restart or sent to a peer."""

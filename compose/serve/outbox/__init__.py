"""The alerts that should be firing, with their labels and texts. Both ways of sending read them from here.

The `feed` gives the `outbox` the records of the alert store. `messages` writes each record's labels and texts, and
`timing` decides when its start and its end go out.
"""

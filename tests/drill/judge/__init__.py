"""The judge of the random drill and of the simulated stories. Pure, and shares no code with what it judges.

It takes the `truth` and the received `notifications`, which `reading` builds from their texts. `mentions` follows what
the person was told, `deadlines` applies the `allowances`, and `promises` returns the `violations`.
"""

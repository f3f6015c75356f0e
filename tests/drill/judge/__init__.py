"""The judge of the random drill and of the simulated stories. Pure, and shares no code with what it judges.

It takes the `truth`, and the `notifications` of one audience, which `reading` builds from their texts. The `pager` turns
them into incidents. `pages`, `claims`, `ends` and `copies` check the rules, and `promises` collects their `violations`.
"""

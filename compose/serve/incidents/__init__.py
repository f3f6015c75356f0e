"""The incidents of a region. Both ways of sending store here what they have said, and derive what to say.

The `table` keeps each `incident` and its members up to date, and `news` gives the next message for one audience.
"""

"""The limits and tolerances that all parts of the judge share, in seconds."""

MARGIN = 5.0
"""Tolerance for clocks and load, on either side of a promised limit."""
SERVED = 10.0
"""A group or a replacement counts as working once it has served this long."""
SAME_MOMENT = 1.5
ROLLING = 180.0
"""An operation may stop allocations this long after it was made."""

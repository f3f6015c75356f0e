"""The tolerances with which the drill measures, in seconds."""

SERVED = 10.0
"""A group or a replacement counts as working once it has served this long."""
SAME_MOMENT = 1.5
ROLLING = 180.0
"""An operation may stop allocations this long after it was made."""

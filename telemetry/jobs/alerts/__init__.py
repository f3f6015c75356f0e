"""Turns the timelines and the results of the policies into alert records, each with its cause."""

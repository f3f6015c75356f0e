"""Turns the timelines and the results of the policies into findings for the alert store, each with its cause."""

"""The types of alerts and rules, and their promised times."""

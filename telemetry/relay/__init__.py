"""The part of `delivery: relay` that runs in `serve`: it exports the records, so that Prometheus can fire them.

The rules for that are in `alert_rules/relay/`.
"""

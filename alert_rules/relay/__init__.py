"""The rules for `delivery: relay`, where Prometheus scrapes the alerts of `outrider serve` and fires a rule for each."""

"""PromQL and matchers: parsed, checked against the known series, rewritten and printed."""

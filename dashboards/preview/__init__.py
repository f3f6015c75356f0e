"""A preview of the dashboards without Grafana: the same JSON, the same queries, drawn on a local page.

`model` parses the JSON, `asking` queries Prometheus, `page` and its helpers only render the results, and `server`
serves them. The page reports any Grafana feature that it cannot draw, and never omits one silently.
"""

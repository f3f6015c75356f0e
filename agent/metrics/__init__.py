"""The agent's own metrics: the collection loop, the gauges of a server, and the bodies of /v1/metrics."""

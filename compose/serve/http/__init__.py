"""The HTTP server of `serve`, with its routes and the runbook pages."""

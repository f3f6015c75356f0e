"""Lets `outrider serve` run with only NOMAD_ADDR: it finds the servers, remembers them, and makes its own settings."""

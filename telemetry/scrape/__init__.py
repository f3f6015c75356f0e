"""How Prometheus finds and scrapes the agents: its configuration, and Outrider's own service discovery."""

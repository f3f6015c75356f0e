"""What `serve` runs for one region: the threads that read Nomad and evaluate alerts, and their state."""

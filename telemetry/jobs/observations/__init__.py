"""What Nomad and Consul reported about each task group, and when."""

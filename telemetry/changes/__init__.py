"""Finds what people and Nomad have changed in a region. Pure."""

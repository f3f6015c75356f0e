"""The shared model of Nomad: typed API responses, their reader, and failure diagnosis."""

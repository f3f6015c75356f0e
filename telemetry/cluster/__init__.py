"""The evaluators of a region's servers and clients. They give their results to the alert store. Pure."""

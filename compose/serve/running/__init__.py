"""The running `serve`: its process, its plan for each region, and the service that follows the plan."""

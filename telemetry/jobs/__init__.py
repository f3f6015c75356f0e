"""A region's jobs: the table of what Nomad reports, the timeline of each task group, and the alerts about them. No I/O."""

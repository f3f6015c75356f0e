"""Sets up the monitoring: `configure`, `build` and `deploy`."""

"""What is known about a region's jobs, and their verdicts. No I/O."""

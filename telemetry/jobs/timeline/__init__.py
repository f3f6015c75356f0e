"""When a task group served, and why it did not. A timeline knows nothing of grace periods or alerts."""

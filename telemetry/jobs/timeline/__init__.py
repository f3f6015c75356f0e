"""When a task group served, and why it did not. A timeline states facts, and knows no grace period or alert."""

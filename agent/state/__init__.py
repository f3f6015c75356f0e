"""The replicated state: its tables, the commands that change them, and its snapshots."""

"""Code that several packages of the agent use, and that imports none of them: patterns, files, logs and tasks."""

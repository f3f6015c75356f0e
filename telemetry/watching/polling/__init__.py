"""The threads of one region. Each polls one source, evaluates alerts, or saves state."""

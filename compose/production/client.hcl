client {
  enabled = true
}

# Only because a container cannot isolate tasks. Remove it on a real client: such a task can read the agent's secrets.
plugin "raw_exec" {
  config {
    enabled = true
  }
}

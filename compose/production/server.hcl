server {
  enabled          = true
  bootstrap_expect = 3
}

# The server of a lost zone keeps its vote until it returns or is replaced.
autopilot {
  min_quorum = 3
}

# The others end with the leader.
job "leader" {
  type = "batch"
  group "g" {
    task "boss" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "until [ -e $NOMAD_ALLOC_DIR/order ]; do sleep 1; done; sleep 1"]
      }
      leader = true
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "touch $NOMAD_ALLOC_DIR/order; exec sleep 600"]
      }
    }
  }
}

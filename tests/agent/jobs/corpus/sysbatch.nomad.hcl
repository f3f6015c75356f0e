# One run on every node.
job "sysbatch" {
  type = "sysbatch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo once"]
      }
    }
  }
}

# One task on every node.
# step: run
# step: until output up
job "system" {
  type = "system"
  group "g" {
    update { max_parallel = 0 }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up; exec sleep 600"]
      }
    }
  }
}

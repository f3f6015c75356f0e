# The kernel enforces the limit.
job "exec-memory" {
  type = "batch"
  group "g" {
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    task "t" {
      driver = "exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "exec tail /dev/zero"]
      }
      resources { memory = 32 }
    }
  }
}

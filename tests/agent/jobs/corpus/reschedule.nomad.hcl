# A failed allocation is replaced once.
# step: run
# step: until allocations 2 failed
job "reschedule" {
  type = "batch"
  group "g" {
    restart { attempts = 0 }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "exit 1"]
      }
    }
  }
}

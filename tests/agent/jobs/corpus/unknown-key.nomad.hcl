# A misspelt key fails an isolated task.
job "unknown-key" {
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
        args    = ["-c", "echo no"]
        argz    = []
      }
    }
  }
}

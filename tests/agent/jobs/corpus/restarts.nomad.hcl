# A task is restarted as its policy says.
job "restarts" {
  type = "batch"
  group "g" {
    restart {
      attempts = 2
      delay    = "1s"
    }
    reschedule { attempts = 0 }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo try; exit 1"]
      }
    }
  }
}

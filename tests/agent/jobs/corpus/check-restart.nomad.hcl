# Failing checks end a task.
# step: run
# step: until allocations 1 failed
job "check-restart" {
  type = "service"
  group "g" {
    network {
      port "http" {}
    }
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    update { max_parallel = 0 }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up; exec sleep 600"]
      }
      service {
        name     = "hung"
        provider = "nomad"
        port     = "http"
        check {
          type = "tcp"
          check_restart { limit = 2 }
          interval = "1s"
          timeout  = "1s"
        }
      }
    }
  }
}

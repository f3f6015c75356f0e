# A version that dies replaces one of three.
# step: run
# step: until deployment successful
# step: run v="bad"
# step: until deployment failed
variable "v" { default = "1" }
job "bad-version" {
  type = "service"
  group "g" {
    count = 3
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    update {
      min_healthy_time  = "2s"
      healthy_deadline  = "40s"
      progress_deadline = "0s"
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up ${var.v}; [ ${var.v} != bad ] && exec sleep 600"]
      }
    }
  }
}

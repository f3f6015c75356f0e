# A failed version is taken back.
# step: run
# step: until deployment successful
# step: run v="bad"
# step: until deployment successful
variable "v" { default = "1" }
job "auto-revert" {
  type = "service"
  group "g" {
    count = 2
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    update {
      min_healthy_time  = "2s"
      healthy_deadline  = "40s"
      progress_deadline = "0s"
      auto_revert       = true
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

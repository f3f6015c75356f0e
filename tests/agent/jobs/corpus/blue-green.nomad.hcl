# As many canaries as allocations, promoted automatically.
# step: run
# step: until deployment successful
# step: run v="2"
# step: until deployment successful
variable "v" { default = "1" }
job "blue-green" {
  type = "service"
  group "g" {
    count = 2
    update {
      min_healthy_time = "2s"
      healthy_deadline = "40s"
      canary           = 2
      auto_promote     = true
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

# A new version replaces one allocation at a time.
# step: run
# step: until deployment successful
# step: run v="2"
# step: until deployment successful
variable "v" { default = "1" }
job "rolling-update" {
  type = "service"
  group "g" {
    count = 2
    update {
      min_healthy_time = "2s"
      healthy_deadline = "40s"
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

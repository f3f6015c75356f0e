# A higher count keeps what runs.
# step: run
# step: until deployment successful
# step: run v="2"
# step: until deployment successful
variable "v" { default = "1" }
job "scale-up" {
  type = "service"
  group "g" {
    count = var.v
    update {
      min_healthy_time = "2s"
      healthy_deadline = "40s"
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up; exec sleep 600"]
      }
    }
  }
}

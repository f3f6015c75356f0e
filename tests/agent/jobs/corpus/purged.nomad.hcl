# A purged job leaves nothing to its successor.
# step: run
# step: until dead
# step: stop purge
# step: run v="2"
# step: until dead
variable "v" { default = "1" }
job "purged" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo ${var.v}"]
      }
    }
  }
}

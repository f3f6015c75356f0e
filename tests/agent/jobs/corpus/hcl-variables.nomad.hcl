# Variables, locals and functions.
# step: run v="7"
# step: until dead
variable "v" { default = "1" }
locals { word = upper("v${var.v}") }
job "hcl-variables" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo ${local.word}"]
      }
    }
  }
}

# A task waits for its variable.
# step: run
# step: until event Template
# step: put /v1/var/late/x {"Items": {"a": "came"}}
# step: until dead
job "template-waits" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "cat local/out"]
      }
      template {
        destination     = "local/out"
        left_delimiter  = "[["
        right_delimiter = "]]"
        data            = <<EOT
[[ with nomadVar "late/x" ]][[ .a ]][[ end ]]
EOT
      }
    }
  }
}

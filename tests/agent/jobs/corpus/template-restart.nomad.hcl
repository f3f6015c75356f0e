# change_mode "restart".
# step: put /v1/var/restart {"Items": {"a": "first"}}
# step: run
# step: until output first
# step: put /v1/var/restart {"Items": {"a": "second"}}
# step: until output second
job "template-restart" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "cat local/out; exec sleep 600"]
      }
      template {
        destination = "local/out"
        change_mode = "restart"
        splay       = "0s"
        data        = <<EOT
{{ with nomadVar "restart" }}{{ .a }}{{ end }}
EOT
      }
    }
  }
}

# change_mode "script".
# step: put /v1/var/script {"Items": {"a": "first"}}
# step: run
# step: until output first
# step: put /v1/var/script {"Items": {"a": "second"}}
# step: until output second
job "template-script" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "cat local/out; until [ -s local/copy ]; do sleep 1; done; cat local/copy; exec sleep 600"]
      }
      template {
        destination = "local/out"
        change_mode = "script"
        splay       = "0s"
        change_script {
          command = "/bin/cp"
          args    = ["local/out", "local/copy"]
        }
        data = <<EOT
{{ with nomadVar "script" }}{{ .a }}{{ end }}
EOT
      }
    }
  }
}

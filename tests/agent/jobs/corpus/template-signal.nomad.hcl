# change_mode "signal".
# step: put /v1/var/signal {"Items": {"a": "first"}}
# step: run
# step: until output first
# step: put /v1/var/signal {"Items": {"a": "second"}}
# step: until output second
job "template-signal" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "trap 'cat local/out' HUP; cat local/out; while :; do sleep 1 & wait; done 2>/dev/null"]
      }
      template {
        destination   = "local/out"
        change_mode   = "signal"
        splay         = "0s"
        change_signal = "SIGHUP"
        data          = <<EOT
{{ with nomadVar "signal" }}{{ .a }}{{ end }}
EOT
      }
    }
  }
}

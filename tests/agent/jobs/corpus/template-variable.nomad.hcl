# A secret becomes the environment.
# step: put /v1/var/nomad/jobs/template-variable {"Items": {"user": "ann", "password": "a \"b\" #c"}}
# step: run
# step: until dead
job "template-variable" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo \"$password/$user/$B\""]
      }
      template {
        destination = "secrets/env"
        env         = true
        data        = <<EOT
{{ with nomadVar "nomad/jobs/template-variable" }}{{ range .Tuples }}{{ .K }}={{ .V | toJSON }}
{{ end }}B = {{ .user.Value }} b{{ .none }} # comment{{ end }}
EOT
      }
    }
  }
}

# A template lists the instances of a service.
job "template-service" {
  type = "batch"
  group "g" {
    network {
      port "http" {}
    }
    service {
      name     = "backend"
      provider = "nomad"
      port     = "http"
      tags     = ["x"]
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "until grep server local/out; do sleep 1; done"]
      }
      template {
        destination = "local/out"
        change_mode = "noop"
        data        = <<EOT
{{ range nomadService "backend" }}server {{ .Name }} {{ .Address }}:{{ .Port }} {{ .Tags }}{{ end }}
EOT
      }
    }
  }
}

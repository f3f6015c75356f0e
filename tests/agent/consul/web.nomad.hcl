variable "python" {}

job "web" {
  group "g" {
    network {
      port "http" {}
    }

    update {
      min_healthy_time = "1s"
    }

    service {
      name = "web"
      port = "http"
      tags = ["v1", "${NOMAD_JOB_NAME}"]

      meta {
        owner = "shop"
      }

      check {
        name     = "page"
        type     = "http"
        path     = "/seen"
        interval = "1s"
        timeout  = "3s"
      }

      check {
        name     = "port"
        type     = "tcp"
        interval = "1s"
        timeout  = "3s"
      }

      check {
        name     = "script"
        type     = "script"
        task     = "t"
        command  = "/bin/sh"
        args     = ["-c", "! grep -q sick local/seen"]
        interval = "1s"
        timeout  = "3s"
      }
    }

    task "t" {
      driver = "raw_exec"

      config {
        command = var.python
        args    = ["-m", "http.server", "--directory", "local", "--bind", "127.0.0.1", "${NOMAD_PORT_http}"]
      }

      template {
        destination = "local/seen"
        change_mode = "noop"
        data        = <<-EOT
          {{ key "app/mood" }} {{ keyOrDefault "absent" "default" }} {{ keyExists "absent" }}
          {{ range ls "app" }}{{ .Key }} {{ end }}| {{ range tree "app" }}{{ .Key }}={{ .Value }} {{ end }}
          {{ range service "main.db" }}{{ .Address }}:{{ .Port }} {{ .Tags | join "," }}{{ end }}
          {{ range services }}{{ if eq .Name "db" }}{{ .Tags }}{{ end }}{{ end }}
          EOT

        wait {
          min = "100ms"
          max = "1s"
        }
      }
    }
  }
}

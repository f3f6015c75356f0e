# The database of the demonstration. The jobs `shop` and `billing` depend on it.
#   Break it:    outrider var put -force demo/db cache=huge
#   Repair it:   outrider var put -force demo/db cache=64
job "db" {
  group "db" {
    # The delays never grow, so a repair takes effect within seconds.
    restart {
      attempts = 2
      delay    = "3s"
    }
    reschedule {
      delay          = "5s"
      delay_function = "constant"
    }

    network {
      port "http" {}
    }

    service {
      name     = "db"
      provider = "nomad"
      port     = "http"

      check {
        type     = "tcp"
        interval = "2s"
        timeout  = "2s"
      }
    }

    update {
      min_healthy_time = "2s"
    }

    task "db" {
      driver = "raw_exec"

      template {
        destination = "local/cache"
        splay       = "0s"
        data        = <<-EOT
          {{ if nomadVarExists "demo/db" }}{{ with nomadVar "demo/db" }}{{ .cache }}{{ end }}{{ else }}64{{ end }}
          EOT
      }

      config {
        command = "/bin/sh"
        args = ["-c", <<-EOT
          if ! grep -Eqx '[0-9]+' local/cache; then
            echo "FATAL: the setting cache must be a number of megabytes" >&2
            exit 1
          fi
          exec python3 -m http.server --directory local --bind $NOMAD_IP_http $NOMAD_PORT_http 2>&1
          EOT
        ]
      }

      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
}

# A service of the demonstration that depends on the job `db`: its check fails while it cannot connect to the database.
job "shop" {
  group "shop" {
    # A client in a container can come back with another address. Its tasks then fail, and must be replaced soon.
    restart {
      attempts = 0
    }
    reschedule {
      delay = "5s"
    }

    network {
      port "http" {}
    }

    service {
      name     = "shop"
      provider = "nomad"
      port     = "http"

      check {
        type     = "http"
        path     = "/"
        interval = "2s"
        timeout  = "2s"
      }
    }

    update {
      min_healthy_time = "2s"
    }

    task "web" {
      driver = "raw_exec"

      # Outrider learns the dependency from this template.
      template {
        destination = "local/db"
        change_mode = "noop"
        data        = "{{ range nomadService \"db\" }}{{ .Address }} {{ .Port }} {{ end }}"
      }

      config {
        command = "python3"
        args = ["-c", <<-EOT
          import http.server, os, pathlib, socket

          class Handler(http.server.BaseHTTPRequestHandler):
              error_message_format = "%(message)s"

              def do_GET(self):
                  try:
                      host, port, *_ = pathlib.Path("local/db").read_text().split()
                      socket.create_connection((host, port), timeout=1).close()
                  except (OSError, ValueError):
                      self.send_error(503, "cannot connect to the database")
                  else:
                      self.send_response_only(200)
                      self.end_headers()

          address = os.environ["NOMAD_IP_http"], int(os.environ["NOMAD_PORT_http"])
          http.server.HTTPServer(address, Handler).serve_forever()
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

# A service of the demonstration that uses some processor time: every five seconds it computes a checksum, and serves it.
job "worker" {
  group "worker" {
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
      name     = "worker"
      provider = "nomad"
      port     = "http"

      check {
        type     = "tcp"
        interval = "10s"
        timeout  = "2s"
      }
    }

    task "compute" {
      driver = "raw_exec"

      config {
        command = "/bin/sh"
        args = ["-c", <<-EOT
          while head -c 10000000 /dev/zero | sha256sum | tee local/sum; do sleep 5; done &
          exec python3 -m http.server --directory local --bind $NOMAD_IP_http $NOMAD_PORT_http
          EOT
        ]
      }

      resources {
        cpu    = 50
        memory = 48
      }
    }
  }
}

# A service of the demonstration: two allocations serve the time over HTTP.
#   Where it listens:   outrider service info clock
#   A rolling update:   outrider job run -var zone=Asia/Tokyo compose/agents/clock.nomad.hcl
#   One that fails:     outrider job run -var page=missing compose/agents/clock.nomad.hcl
variable "zone" { default = "UTC" }
variable "page" { default = "time" }

job "clock" {
  group "clock" {
    count = 2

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
      name     = "clock"
      provider = "nomad"
      port     = "http"

      check {
        type     = "http"
        path     = "/time"
        interval = "5s"
        timeout  = "2s"
      }
    }

    update {
      min_healthy_time  = "5s"
      healthy_deadline  = "1m"
      progress_deadline = "2m"
      auto_revert       = true
    }

    task "print" {
      driver = "raw_exec"

      env {
        TZ = var.zone
      }

      config {
        command = "/bin/sh"
        args = ["-c", <<-EOT
          while date | tee local/${var.page}; do sleep 10; done &
          exec python3 -m http.server --directory local --bind $NOMAD_IP_http $NOMAD_PORT_http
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

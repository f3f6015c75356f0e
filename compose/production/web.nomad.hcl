# A service with one instance in each zone. Consul lists those that pass their check.
job "web" {
  group "web" {
    count = 3

    spread {
      attribute = "${node.datacenter}"
      weight    = 100
    }

    network {
      port "http" {}
    }

    service {
      name = "web"
      port = "http"

      check {
        type     = "http"
        path     = "/"
        interval = "5s"
        timeout  = "3s"
      }
    }

    task "serve" {
      driver = "raw_exec"

      config {
        command = "python3"
        args    = ["-m", "http.server", "--directory", "local", "${NOMAD_PORT_http}"]
      }

      template {
        destination = "local/index.html"
        change_mode = "noop"
        data        = <<-EOT
          {{ keyOrDefault "jobs/web/greeting" "Hello" }} from zone {{ env "NOMAD_DC" }}
          EOT
      }

      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}

# A service is healthy once its http check passes.
# step: run
# step: until deployment successful
job "service-http" {
  type = "service"
  group "g" {
    network {
      port "http" {}
    }
    update {
      min_healthy_time = "2s"
      healthy_deadline = "40s"
    }
    service {
      name     = "web"
      provider = "nomad"
      port     = "http"
      tags     = ["a", "${NOMAD_GROUP_NAME}"]
      check {
        type     = "http"
        path     = "/"
        interval = "1s"
        timeout  = "1s"
      }
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "exec python3 -m http.server -b 127.0.0.1 $NOMAD_PORT_http >/dev/null 2>&1"]
      }
    }
  }
}

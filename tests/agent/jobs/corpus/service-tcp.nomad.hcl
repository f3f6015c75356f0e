# The service of a task, with a tcp check.
# step: run
# step: until deployment successful
job "service-tcp" {
  type = "service"
  group "g" {
    network {
      port "http" {}
    }
    update {
      min_healthy_time = "2s"
      healthy_deadline = "40s"
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "exec python3 -m http.server -b 127.0.0.1 $NOMAD_PORT_http >/dev/null 2>&1"]
      }
      service {
        name     = "${JOB}-${TASK}"
        provider = "nomad"
        port     = "http"
        check {
          type     = "tcp"
          interval = "1s"
          timeout  = "1s"
        }
      }
    }
  }
}

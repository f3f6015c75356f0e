# Script checks need Consul.
# step: run
job "check-script" {
  type = "service"
  group "g" {
    network {
      port "http" {}
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up; exec sleep 600"]
      }
      service {
        name     = "s"
        provider = "nomad"
        port     = "http"
        check {
          type     = "script"
          command  = "/bin/true"
          interval = "1s"
          timeout  = "1s"
        }
      }
    }
  }
}

# Dynamic ports, and their variables.
job "port-dynamic" {
  type = "batch"
  group "g" {
    network {
      port "http" {}
      port "admin_ui" { to = 8080 }
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "env | grep -E '^NOMAD_(HOST_|ALLOC_)?(PORT|ADDR|IP)' | sort"]
      }
    }
  }
}

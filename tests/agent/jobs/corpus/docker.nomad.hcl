# A container with a file and its environment.
job "docker" {
  type = "batch"
  group "g" {
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    task "t" {
      driver = "docker"
      config {
        image   = "busybox:1.36"
        command = "/bin/sh"
        args    = ["-c", "cat /etc/app.conf; echo $NOMAD_TASK_DIR $A; sleep 2; exit 4"]
        volumes = ["local/out:/etc/app.conf:ro"]
        labels { team = "web" }
      }
      env { A = "b" }
      template {
        destination = "local/out"
        data        = <<EOT
setting
EOT
      }
    }
  }
}

# A check that never passes fails the deployment.
# step: run
# step: until deployment failed
# step: until output up
job "check-fails" {
  type = "service"
  group "g" {
    network {
      port "http" {}
    }
    update {
      min_healthy_time  = "1s"
      healthy_deadline  = "6s"
      progress_deadline = "0s"
    }
    service {
      name     = "mute"
      provider = "nomad"
      port     = "http"
      check {
        type     = "tcp"
        interval = "1s"
        timeout  = "1s"
      }
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up; exec sleep 600"]
      }
    }
  }
}

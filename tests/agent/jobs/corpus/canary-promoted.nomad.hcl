# After the promotion the others follow.
# step: run
# step: until deployment successful
# step: run v="2"
# step: until healthy 1
# step: put /v1/deployment/promote/$DEPLOYMENT {"DeploymentID": "$DEPLOYMENT", "All": true}
# step: until deployment successful
variable "v" { default = "1" }
job "canary-promoted" {
  type = "service"
  group "g" {
    count = 2
    network {
      port "http" {}
    }
    service {
      name        = "bird"
      provider    = "nomad"
      port        = "http"
      tags        = ["live"]
      canary_tags = ["canary"]
    }
    update {
      min_healthy_time = "2s"
      healthy_deadline = "40s"
      canary           = 1
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up ${var.v}; [ ${var.v} != bad ] && exec sleep 600"]
      }
    }
  }
}

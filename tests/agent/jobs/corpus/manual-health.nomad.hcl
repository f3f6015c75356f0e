# An operator says what is healthy.
# step: run
# step: until output up
# step: put /v1/deployment/allocation-health/$DEPLOYMENT {"DeploymentID": "$DEPLOYMENT", "HealthyAllocationIDs": ["$ALLOC"]}
# step: until deployment successful
job "manual-health" {
  type = "service"
  group "g" {
    update {
      min_healthy_time = "2s"
      healthy_deadline = "40s"
      health_check     = "manual"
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

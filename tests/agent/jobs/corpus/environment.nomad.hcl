# Meta, env and references.
job "environment" {
  type = "batch"
  meta { team = "outer" }
  group "g" {
    meta { team = "inner" }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo $A $NOMAD_META_team $NOMAD_META_TEAM $NOMAD_JOB_NAME $NOMAD_GROUP_NAME $NOMAD_MEMORY_LIMIT $NOMAD_CPU_LIMIT"]
      }
      env {
        A = "${node.datacenter}-${meta.rack}-${NOMAD_TASK_NAME}"
      }
      resources {
        cpu    = 20
        memory = 64
      }
    }
  }
}

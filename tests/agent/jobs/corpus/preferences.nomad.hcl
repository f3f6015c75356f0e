# Spread and affinity are wishes.
job "preferences" {
  type = "batch"
  group "g" {
    count = 2
    spread {
      attribute = "${node.datacenter}"
      target "elsewhere" { percent = 70 }
    }
    affinity {
      attribute = "${meta.rack}"
      value     = "r9"
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo placed"]
      }
    }
  }
}

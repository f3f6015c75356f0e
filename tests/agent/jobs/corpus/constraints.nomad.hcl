# Operators that people use.
job "constraints" {
  type = "batch"
  group "g" {
    constraint {
      attribute = "${attr.nomad.version}"
      version   = ">= 1.5.0"
    }
    constraint {
      attribute = "${meta.rack}"
      regexp    = "^r[0-9]"
    }
    constraint {
      attribute = "${meta.none}"
      operator  = "is_not_set"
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

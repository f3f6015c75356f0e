# A wrong checksum fails the task.
job "artifact-checksum" {
  type = "batch"
  group "g" {
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo no"]
      }
      artifact {
        source = "${meta.files}/note.txt"
        options { checksum = "md5:00000000000000000000000000000000" }
      }
    }
  }
}

# Each allocation knows its number.
job "count" {
  type = "batch"
  group "g" {
    count = 3
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo $NOMAD_ALLOC_INDEX $NOMAD_ALLOC_NAME"]
      }
    }
  }
}

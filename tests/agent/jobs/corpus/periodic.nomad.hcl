# A run every two seconds, but never two at once.
# step: run
# step: until output up
job "periodic" {
  type = "batch"
  periodic {
    crons            = ["*/2 * * * * * *"]
    time_zone        = "Europe/Berlin"
    prohibit_overlap = true
  }
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "sleep 5; echo up; exec sleep 600"]
      }
    }
  }
}

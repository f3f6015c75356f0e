# A delay, a chosen signal, and force after the timeout.
# step: run
# step: until output up
# step: stop
# step: until allocations 1 complete
job "shutdown" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "trap 'echo ignored' TERM; echo up; while :; do sleep 1 & wait; done 2>/dev/null"]
      }
      shutdown_delay = "1s"
      kill_signal    = "SIGTERM"
      kill_timeout   = "3s"
    }
  }
}

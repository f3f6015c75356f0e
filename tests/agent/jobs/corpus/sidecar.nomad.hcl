# A sidecar ends with the main task.
job "sidecar" {
  type = "batch"
  group "g" {
    task "proxy" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up; exec sleep 600"]
      }
      lifecycle {
        hook    = "prestart"
        sidecar = true
      }
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "until [ -s $NOMAD_ALLOC_DIR/logs/proxy.stdout.0 ]; do sleep 1; done"]
      }
    }
  }
}

# Tasks before, beside and after the main one.
job "lifecycle" {
  type = "batch"
  group "g" {
    task "init" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "sleep 1; echo init >> $NOMAD_ALLOC_DIR/order"]
      }
      lifecycle {
        hook = "prestart"
      }
    }
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "head -1 $NOMAD_ALLOC_DIR/order; until grep -q started $NOMAD_ALLOC_DIR/order; do sleep 1; done"]
      }
    }
    task "notify" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo started >> $NOMAD_ALLOC_DIR/order"]
      }
      lifecycle {
        hook = "poststart"
      }
    }
    task "cleanup" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "cat $NOMAD_ALLOC_DIR/order"]
      }
      lifecycle {
        hook = "poststop"
      }
    }
  }
}

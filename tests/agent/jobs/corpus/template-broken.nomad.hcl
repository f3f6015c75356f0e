# A mistake in a template fails the task.
job "template-broken" {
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
      template {
        destination = "local/out"
        data        = <<EOT
{{ nothing }}
EOT
      }
    }
  }
}

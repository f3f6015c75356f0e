# An isolated task.
job "exec" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "id -u; echo $NOMAD_TASK_DIR $NOMAD_ALLOC_DIR; cat /proc/1/comm /secrets/s; echo a > /alloc/data/a; [ -e /root ] || echo hidden"]
      }
      template {
        destination = "secrets/s"
        data        = <<EOT
secret
EOT
      }
    }
  }
}

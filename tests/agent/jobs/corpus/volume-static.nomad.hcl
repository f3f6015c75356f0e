# A host volume, writable and read-only.
job "volume-static" {
  type = "batch"
  group "g" {
    volume "v" {
      type   = "host"
      source = "shared"
    }
    task "t" {
      driver = "exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo kept > /rw/f; cat /ro/f; (echo > /ro/g) 2>/dev/null || echo refused"]
      }
      volume_mount {
        volume      = "v"
        destination = "/rw"
      }
      volume_mount {
        volume      = "v"
        destination = "/ro"
        read_only   = true
      }
    }
  }
}

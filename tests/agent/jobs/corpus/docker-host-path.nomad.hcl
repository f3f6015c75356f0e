# Paths of the host need the client's consent.
job "docker-host-path" {
  type = "batch"
  group "g" {
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    task "t" {
      driver = "docker"
      config {
        image   = "busybox:1.36"
        command = "/bin/sh"
        args    = ["-c", "echo no"]
        volumes = ["/etc:/host"]
      }
    }
  }
}

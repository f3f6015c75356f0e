# A container is killed at its limit.
job "docker-memory" {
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
        args    = ["-c", "sleep 1; exec tail /dev/zero"]
      }
      resources { memory = 32 }
    }
  }
}

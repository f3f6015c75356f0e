# A port on a named network.
job "host-network" {
  type = "batch"
  group "g" {
    network {
      port "p" { host_network = "private" }
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo $NOMAD_IP_p"]
      }
    }
  }
}

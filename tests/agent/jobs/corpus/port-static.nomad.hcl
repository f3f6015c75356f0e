# A static port fits once on a node.
# step: run
# step: until blocked
# step: until output up
job "port-static" {
  type = "batch"
  group "g" {
    count = 2
    network {
      port "db" {
        static       = 15432
        host_network = "private"
      }
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up $NOMAD_ADDR_db; exec sleep 600"]
      }
    }
  }
}

# A node pool must exist.
# step: run
# step: put /v1/node/pools {"Name": "gpu"}
# step: run
# step: until blocked
job "node-pool" {
  type      = "batch"
  node_pool = "gpu"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo no"]
      }
    }
  }
}

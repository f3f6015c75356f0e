# A namespace must exist.
# step: run
# step: put /v1/namespace/team {"Name": "team"}
# step: run
# step: until dead
job "namespace" {
  type      = "batch"
  namespace = "team"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo $NOMAD_NAMESPACE"]
      }
    }
  }
}

# Archives are unpacked.
job "artifact-archives" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "local/a/bin/run; cat local/b/bin/run"]
      }
      artifact {
        source      = "${meta.files}/app.tar.gz"
        destination = "local/a"
      }
      artifact {
        source      = "${meta.files}/app.zip"
        destination = "local/b"
      }
    }
  }
}

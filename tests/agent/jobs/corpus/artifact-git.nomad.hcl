# A repository at a tag.
job "artifact-git" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "local/repo/bin/run"]
      }
      artifact {
        source      = "git::${meta.files}/app/.git"
        destination = "local/repo"
        options { ref = "v1" }
      }
    }
  }
}

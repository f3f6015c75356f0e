# A download with its checksum, used as a template.
job "artifact-file" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "cat local/note.txt local/out"]
      }
      artifact {
        source = "${meta.files}/note.txt"
        options {
          checksum = "sha256:a2915400b9231439dd688bd5df9c21a9830cb66ef16f5a11dfb98301999426cd"
        }
      }
      template {
        source      = "local/note.txt"
        destination = "local/out"
      }
    }
  }
}

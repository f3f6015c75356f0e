# At most two in each rack.
# step: run
# step: until blocked
# step: until output up
job "distinct-property" {
  type = "batch"
  group "g" {
    count = 3
    constraint {
      distinct_property = "${meta.rack}"
      value             = "2"
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo up; exec sleep 600"]
      }
    }
  }
}

# A volume made through the API.
# step: put /v1/volume/host/create {"Volume": {"Name": "made", "PluginID": "mkdir", "Parameters": {"uid": "65534"}}}
# step: run
# step: until dead
job "volume-dynamic" {
  type = "batch"
  group "g" {
    volume "v" {
      type   = "host"
      source = "made"
    }
    task "t" {
      driver = "exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo kept > /data/f; cat /data/f"]
      }
      volume_mount {
        volume      = "v"
        destination = "/data"
      }
    }
  }
}

job "web" {
  group "g" {
    vault {}
    update { max_parallel = 0 }

    task "restarted" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo start $VAULT_TOKEN $(cat secrets/vault_token) $PASSWORD $LISTED $SUM; exec sleep 600"]
      }
      template {
        destination = "secrets/env"
        env         = true
        change_mode = "noop"
        data        = <<-EOT
          PASSWORD={{ with secret "secret/web/db" }}{{ .Data.data.password }}{{ end }}
          LISTED={{ secrets "secret/web" | contains "api" }}
          SUM={{ with secret "sys/tools/hash" "input=YQ==" }}{{ slice .Data.sum 0 8 }}{{ end }}
        EOT
      }
    }

    task "signalled" {
      driver = "raw_exec"
      vault {
        env         = false
        change_mode = "signal"
      }
      config {
        command = "/bin/sh"
        args    = ["-c", "say() { echo $1 $(cat secrets/vault_token) $VAULT_TOKEN; }; trap 'say signal' HUP; say start; while :; do sleep 600 & wait; done"]
      }
    }

    task "private" {
      driver = "raw_exec"
      vault {
        disable_file = true
      }
      config {
        command = "/bin/sh"
        args    = ["-c", "echo start $VAULT_TOKEN $(ls secrets | grep vault); exec sleep 600"]
      }
    }
  }
}

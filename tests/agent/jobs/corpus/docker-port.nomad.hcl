# A published port passes its check.
# step: run
# step: until deployment successful
job "docker-port" {
  type = "service"
  group "g" {
    network {
      port "http" { to = 8080 }
    }
    update {
      min_healthy_time = "2s"
      healthy_deadline = "40s"
    }
    service {
      name     = "box"
      provider = "nomad"
      port     = "http"
      check {
        type     = "http"
        path     = "/"
        interval = "1s"
        timeout  = "1s"
      }
    }
    task "t" {
      driver = "docker"
      config {
        image   = "busybox:1.36"
        command = "/bin/sh"
        args    = ["-c", "exec httpd -f -p 8080 -h /local"]
        ports   = ["http"]
      }
      template {
        destination = "local/index.html"
        data        = <<EOT
hello
EOT
      }
    }
  }
}

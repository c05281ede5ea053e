variable "release" {}
variable "python" {}

job "web" {
  group "web" {
    count = 2

    network {
      port "http" {}
    }

    update {
      max_parallel     = 1
      health_check     = "checks"
      min_healthy_time = "1s"
    }

    task "server" {
      driver = "raw_exec"

      config {
        command = var.python
        args    = ["-m", "http.server", "-b", "127.0.0.1", "-d", "local", "${NOMAD_PORT_http}"]
      }

      env {
        RELEASE = var.release
      }

      template {
        destination = "local/peers"
        change_mode = "noop"
        data        = "{{ range service \"${var.release}.web\" }}{{ .Address }}:{{ .Port }} {{ end }}"
      }

      template {
        destination = "local/catalog"
        change_mode = "noop"
        data        = "{{ range services }}{{ .Name }} {{ end }}{{ range nodes }}{{ .Node }} {{ end }}"
      }

      service {
        name                = "web"
        port                = "http"
        tags                = [var.release]
        enable_tag_override = true

        tagged_addresses {
          wan = "192.0.2.1"
        }

        weights {
          passing = 5
          warning = 1
        }

        check {
          name                     = "http"
          type                     = "http"
          path                     = "/peers"
          interval                 = "1s"
          timeout                  = "5s"
          failures_before_warning  = 1
          failures_before_critical = 3
        }

        check {
          name     = "tcp"
          type     = "tcp"
          interval = "1s"
          timeout  = "5s"
        }

        # Nomad runs it, and reports to a TTL check.
        check {
          name     = "script"
          type     = "script"
          command  = "/bin/true"
          interval = "2s"
          timeout  = "5s"
        }
      }
    }
  }
}

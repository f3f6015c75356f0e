# A watched cluster in containers: three servers, two clients with five small jobs, `outrider serve`, Prometheus,
# Alertmanager, a receiver, Grafana.
# Everything is published on 127.0.0.1 alone. No service restarts by itself: what is killed stays dead until
# `docker compose up -d`, so that its alert can be read.
# The clients are for the demonstration only: a client in a container sees the container's devices and limits, its
# tasks die with it, and a real one runs on the host, as root.
name: outrider

x-hardened: &hardened
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 5s
  logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}

x-agent: &agent
  <<: *hardened
  image: outrider:local
  # `files` builds a missing image. A build at every `up` could give it a new id, which recreates every container.
  pull_policy: never
  depends_on: {files: {condition: service_completed_successfully}}
  tmpfs: [/tmp]
  healthcheck:
    # One Python in ten seconds costs less than a program of its own would be worth.
    test: [CMD, python, -c, "import urllib.request as u; u.urlopen('http://127.0.0.1:4646/v1/agent/health', timeout=6)"]
    interval: 10s
    timeout: 8s
    start_period: 60s
    retries: 3

x-nomad: &nomad
  <<: *agent
  # Five banners and the first election would bury the guide. `docker compose logs server-1` shows an agent's log.
  attach: false

services:
  # Copies the configuration into volumes and ends. With a strict umask, the other services' users cannot read the clone.
  files:
    <<: *hardened
    image: outrider:local
    pull_policy: never
    build: {context: ., dockerfile: compose/Dockerfile}
    user: root
    cap_add: [DAC_OVERRIDE]
    working_dir: /to
    entrypoint:
      - sh
      - -ec
      - |
        mkdir -p provisioning/alerting provisioning/dashboards provisioning/datasources provisioning/plugins
        cp -R /from/agents /from/generated .
        cp /from/outrider.yaml /from/after-up.txt agents
        cp generated/grafana/dashboards.yml provisioning/dashboards
        cp generated/grafana/datasource.yml provisioning/datasources
        chmod -R a+rX agents generated provisioning
    volumes:
      # `z` lets containers read the files under SELinux.
      - ./compose/agents:/from/agents:ro,z
      - ./compose/generated:/from/generated:ro,z
      - ./compose/outrider.yaml:/from/outrider.yaml:ro,z
      - ./compose/after-up.txt:/from/after-up.txt:ro,z
      - agents:/to/agents
      - generated:/to/generated
      - provisioning:/to/provisioning

  server-1:
    <<: *nomad
    command: [agent, -config, /etc/outrider/server.hcl, -config, /etc/outrider/server-1.hcl]
    ports: ["127.0.0.1:4646:4646"]
    volumes: ["agents:/etc/outrider:ro", "server-1:/var/lib/outrider"]

  server-2:
    <<: *nomad
    command: [agent, -config, /etc/outrider/server.hcl, -config, /etc/outrider/server-2.hcl]
    ports: ["127.0.0.1:4656:4646"]
    volumes: ["agents:/etc/outrider:ro", "server-2:/var/lib/outrider"]

  server-3:
    <<: *nomad
    command: [agent, -config, /etc/outrider/server.hcl, -config, /etc/outrider/server-3.hcl]
    ports: ["127.0.0.1:4666:4646"]
    volumes: ["agents:/etc/outrider:ro", "server-3:/var/lib/outrider"]

  client-1:
    <<: *nomad
    command: [agent, -config, /etc/outrider/client.hcl, -node, client-1]
    ports: ["127.0.0.1:4676:4646"]
    volumes: ["agents:/etc/outrider:ro", "client-1:/var/lib/outrider"]

  client-2:
    <<: *nomad
    command: [agent, -config, /etc/outrider/client.hcl, -node, client-2]
    ports: ["127.0.0.1:4686:4646"]
    volumes: ["agents:/etc/outrider:ro", "client-2:/var/lib/outrider"]

  # Registers the jobs and ends. The exporter waits for it, so that `docker compose up --wait` takes its end for success.
  jobs:
    <<: *agent
    # Retry until there is a leader. Docker's health status of server-1 lags behind an election.
    # A failure is expected until then, so only the last one is printed.
    entrypoint:
      - sh
      - -ec
      - |
        python -m compose.lab.local.await_clients
        failures=0
        for job in db shop billing clock worker; do
          until output=$$(outrider job run -detach /etc/outrider/$$job.nomad.hcl 2>&1); do
            failures=$$((failures + 1))
            if [ $$failures -ge 30 ]; then
              printf 'Cannot register job %s after 30 attempts: %s\n' "$$job" "$$output" >&2
              exit 1
            fi
            sleep 2
          done
          echo "Registered job $$job."
        done
    environment: {NOMAD_ADDR: "http://server-1:4646"}
    healthcheck: {disable: true}
    volumes: ["agents:/etc/outrider:ro"]
    depends_on: {server-1: {condition: service_started}}

  exporter:
    <<: *agent
    command:
      - serve
      - --file=/etc/outrider/outrider.yaml
      - --state-dir=/var/lib/outrider
      - --listen=0.0.0.0:4650
      # Every visitor may silence alerts. Remove this line if you publish the port beyond 127.0.0.1.
      - --trust-visitors
    ports: ["127.0.0.1:4650:4650"]
    volumes: ["agents:/etc/outrider:ro", "exporter:/var/lib/outrider"]
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as u; u.urlopen('http://127.0.0.1:4650/healthz', timeout=6)"]
      interval: 10s
      timeout: 8s
      start_period: 30s
    # Compose stops a service before those that it depends on. So the monitoring never sees `down` stop the agents.
    depends_on:
      jobs: {condition: service_completed_successfully}
      server-1: {condition: service_started}
      server-2: {condition: service_started}
      server-3: {condition: service_started}
      client-1: {condition: service_started}
      client-2: {condition: service_started}

  receiver:
    <<: *agent
    command: [receiver, "--listen=0.0.0.0:9095"]
    ports: ["127.0.0.1:9095:9095"]
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as u; u.urlopen('http://127.0.0.1:9095/healthz', timeout=3)"]
      interval: 10s
      timeout: 5s
      start_period: 30s

  alertmanager:
    <<: *hardened
    image: prom/alertmanager:v0.35.1
    # After a restart it waits until `serve` has repeated its alerts; else it could call an open page resolved.
    entrypoint: [sh, -c, 'exec alertmanager "$$@" $$(test -s /alertmanager/nflog && echo --dispatch.start-delay=5s)', sh]
    command:
      - --config.file=/etc/outrider/alertmanager.yml
      - --storage.path=/alertmanager
      - --web.external-url=http://127.0.0.1:9093/
      # It warns at every start that the Watchdog repeats faster than its group_interval, which is intended.
      - --log.level=error
      # One Alertmanager: without this it listens for peers and waits for them before it notifies.
      - --cluster.listen-address=
    ports: ["127.0.0.1:9093:9093"]
    volumes: ["generated:/etc/outrider:ro", "alertmanager:/alertmanager"]
    depends_on: [receiver]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9093/-/ready"]
      interval: 5s
      timeout: 3s
      start_period: 30s

  prometheus:
    <<: *hardened
    image: prom/prometheus:v3.13.7
    command:
      - --config.file=/etc/outrider/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=15d
      - --storage.tsdb.retention.size=2GB
      - --web.external-url=http://127.0.0.1:9090/
      - --log.level=warn
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["generated:/etc/outrider:ro", "prometheus:/prometheus"]
    # The exporter starts late, because it waits for the jobs. An earlier Prometheus would report it as down.
    depends_on: [alertmanager, exporter]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9090/-/ready"]
      interval: 5s
      timeout: 3s
      start_period: 30s

  grafana:
    <<: *hardened
    image: grafana/grafana:12.4.12
    environment:
      # Who reaches 127.0.0.1 may look; nobody can sign in, so there is no password to leave at its default.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
      GF_LOG_MODE: console
      # More lines would push the guide off the screen.
      GF_LOG_LEVEL: warn
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/outrider/dashboards/outrider-cluster.json
    ports: ["127.0.0.1:3000:3000"]
    tmpfs: [/tmp]
    volumes:
      - provisioning:/etc/grafana/provisioning:ro
      - generated:/etc/outrider:ro
      - grafana:/var/lib/grafana
    depends_on: [prometheus]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:3000/api/health"]
      interval: 5s
      timeout: 3s
      start_period: 60s

  # Prints the guide once the monitoring is ready, and stays for commands: `docker compose exec demo outrider why`.
  demo:
    <<: *agent
    # `down` stops this service first. It then stops the jobs, so that the next start finds no crashed tasks.
    entrypoint: [python, -m, compose.lab.local.in_container]
    stop_grace_period: 10s
    working_dir: /etc/outrider
    # `serve.url` in the settings is the address for a browser on the host.
    environment: {NOMAD_ADDR: "http://server-1:4646", OUTRIDER_HISTORY: "http://exporter:4650"}
    # Some versions of `docker compose up --wait` fail on a running service whose check is disabled.
    healthcheck: {test: [CMD, test, -r, /etc/outrider/outrider.yaml], interval: 5s}
    volumes: ["agents:/etc/outrider:ro"]
    # Not the agents or the exporter: without a quorum they can be unhealthy, and `docker compose up` would fail.
    depends_on:
      alertmanager: {condition: service_healthy}
      prometheus: {condition: service_healthy}
      grafana: {condition: service_healthy}

volumes:
  agents:
  generated:
  provisioning:
  server-1:
  server-2:
  server-3:
  client-1:
  client-2:
  exporter:
  prometheus:
  alertmanager:
  grafana:

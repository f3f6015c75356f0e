# A production cluster to copy: docker compose -f compose/production/compose.yaml up --detach --wait
# Each of the zones a, b and c has a server, a client and a Consul server. docs/agent/production.md says what to change for a real site.
name: outrider-production

x-hardened: &hardened
  init: true
  read_only: true
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]
  logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
  depends_on: {prepare: {condition: service_completed_successfully}}

x-outrider: &outrider
  <<: *hardened
  image: outrider:production
  pull_policy: never # prepare builds it

x-server: &server
  <<: *outrider
  entrypoint: [outrider, agent, -config=/site/agent.hcl, -config=/site/server.hcl, -config=/secrets/secrets.json]

x-client: &client
  <<: *outrider
  entrypoint: [outrider, agent, -config=/site/agent.hcl, -config=/site/client.hcl, -config=/secrets/secrets.json]

x-consul: &consul
  <<: *hardened
  image: ${CONSUL_IMAGE:-consul:1.7.3}
  user: consul
  entrypoint: [consul, agent, -config-file=/site/consul.hcl, -config-file=/secrets/secrets.json]

x-prometheus: &prometheus
  <<: *hardened
  image: prom/prometheus:v3.13.7
  command: [--config.file=/etc/outrider/prometheus.yml, --storage.tsdb.path=/prometheus, --storage.tsdb.retention.time=30d]
  depends_on: [exporter]

x-alertmanager: &alertmanager
  <<: *hardened
  image: prom/alertmanager:v0.35.1
  command:
    - --config.file=/etc/outrider/alertmanager.yml
    - --storage.path=/alertmanager
    # A restarted one has forgotten the alerts. It waits until Prometheus has repeated all, and the other notifies meanwhile.
    - --dispatch.start-delay=70s
    - --cluster.peer=alertmanager-1:9094
    - --cluster.peer=alertmanager-2:9094

x-operator: &operator
  NOMAD_ADDR: https://servers:4646
  NOMAD_CACERT: /secrets/ca.pem
  NOMAD_CLIENT_CERT: /secrets/cert.pem
  NOMAD_CLIENT_KEY: /secrets/key.pem

services:
  # Makes the certificates, keys and tokens that are missing, and builds the rules from outrider.yaml.
  prepare:
    <<: *outrider
    build: {context: ../.., dockerfile: compose/Dockerfile}
    restart: "no"
    user: root
    working_dir: /site
    entrypoint: [sh, -c, "python prepare.py /secrets && outrider build -o /generated"]
    depends_on: {}
    volumes:
      - .:/site:ro,z
      - generated:/generated
      - secrets-operator:/secrets/operator
      - secrets-server:/secrets/server
      - secrets-client:/secrets/client
      - secrets-consul:/secrets/consul
      - secrets-monitoring:/secrets/monitoring

  # Creates the ACL policies and tokens in a new cluster, and runs web.nomad.hcl.
  bootstrap:
    <<: *outrider
    restart: "no"
    user: root
    working_dir: /site
    entrypoint: [python, bootstrap.py]
    environment: *operator
    volumes: [".:/site:ro,z", "secrets-operator:/secrets:ro", "secrets-monitoring:/monitoring"]

  # The command line with the management token: docker compose run --rm cli node status
  cli:
    <<: *outrider
    profiles: [cli]
    restart: "no"
    working_dir: /site
    entrypoint: [sh, -c, 'NOMAD_TOKEN=$$(cat /secrets/nomad.token) exec outrider "$$@"', cli]
    environment: *operator
    depends_on: {}
    volumes: [".:/site:ro,z", "secrets-operator:/secrets:ro"]

  consul-a:
    <<: *consul
    command: [-node=consul-a]
    networks: {default: {ipv4_address: "${NET:-172.29.46}.10"}}
    volumes: [".:/site:ro,z", "secrets-consul:/secrets:ro", "consul-a:/consul/data"]

  server-a:
    <<: *server
    command: [-node=server-a, -dc=a]
    environment: {CONSUL_HTTP_ADDR: "consul-a:8501"}
    networks: {default: {ipv4_address: "${NET:-172.29.46}.11", aliases: [servers]}}
    volumes: [".:/site:ro,z", "secrets-server:/secrets:ro", "server-a:/var/lib/outrider"]

  client-a:
    <<: *client
    command: [-node=client-a, -dc=a]
    environment: {CONSUL_HTTP_ADDR: "consul-a:8501"}
    networks: {default: {ipv4_address: "${NET:-172.29.46}.12"}}
    volumes: [".:/site:ro,z", "secrets-client:/secrets:ro", "client-a:/var/lib/outrider"]

  consul-b:
    <<: *consul
    command: [-node=consul-b]
    networks: {default: {ipv4_address: "${NET:-172.29.46}.20"}}
    volumes: [".:/site:ro,z", "secrets-consul:/secrets:ro", "consul-b:/consul/data"]

  server-b:
    <<: *server
    command: [-node=server-b, -dc=b]
    environment: {CONSUL_HTTP_ADDR: "consul-b:8501"}
    networks: {default: {ipv4_address: "${NET:-172.29.46}.21", aliases: [servers]}}
    volumes: [".:/site:ro,z", "secrets-server:/secrets:ro", "server-b:/var/lib/outrider"]

  client-b:
    <<: *client
    command: [-node=client-b, -dc=b]
    environment: {CONSUL_HTTP_ADDR: "consul-b:8501"}
    networks: {default: {ipv4_address: "${NET:-172.29.46}.22"}}
    volumes: [".:/site:ro,z", "secrets-client:/secrets:ro", "client-b:/var/lib/outrider"]

  consul-c:
    <<: *consul
    command: [-node=consul-c]
    networks: {default: {ipv4_address: "${NET:-172.29.46}.30"}}
    volumes: [".:/site:ro,z", "secrets-consul:/secrets:ro", "consul-c:/consul/data"]

  server-c:
    <<: *server
    command: [-node=server-c, -dc=c]
    environment: {CONSUL_HTTP_ADDR: "consul-c:8501"}
    networks: {default: {ipv4_address: "${NET:-172.29.46}.31", aliases: [servers]}}
    volumes: [".:/site:ro,z", "secrets-server:/secrets:ro", "server-c:/var/lib/outrider"]

  client-c:
    <<: *client
    command: [-node=client-c, -dc=c]
    environment: {CONSUL_HTTP_ADDR: "consul-c:8501"}
    networks: {default: {ipv4_address: "${NET:-172.29.46}.32"}}
    volumes: [".:/site:ro,z", "secrets-client:/secrets:ro", "client-c:/var/lib/outrider"]

  exporter:
    <<: *outrider
    command:
      - serve
      - --file=/site/outrider.yaml
      - --token-file=/secrets/exporter.token
      - --state-dir=/var/lib/outrider
      - --listen=0.0.0.0:4650
    ports: ["127.0.0.1:4750:4650"]
    depends_on: {bootstrap: {condition: service_completed_successfully}}
    volumes: [".:/site:ro,z", "secrets-monitoring:/secrets:ro", "exporter:/var/lib/outrider"]

  prometheus-1:
    <<: *prometheus
    ports: ["127.0.0.1:9190:9090"]
    volumes: ["generated:/etc/outrider:ro", "secrets-monitoring:/secrets:ro", "prometheus-1:/prometheus"]

  prometheus-2:
    <<: *prometheus
    ports: ["127.0.0.1:9290:9090"]
    volumes: ["generated:/etc/outrider:ro", "secrets-monitoring:/secrets:ro", "prometheus-2:/prometheus"]

  alertmanager-1:
    <<: *alertmanager
    ports: ["127.0.0.1:9193:9093"]
    volumes: ["generated:/etc/outrider:ro", "alertmanager-1:/alertmanager"]

  alertmanager-2:
    <<: *alertmanager
    ports: ["127.0.0.1:9293:9093"]
    volumes: ["generated:/etc/outrider:ro", "alertmanager-2:/alertmanager"]

  receiver:
    <<: *outrider
    command: [receiver, "--listen=0.0.0.0:9095", --record=/tmp/record.jsonl]
    ports: ["127.0.0.1:9195:9095"]

# Members of a Raft group keep their addresses, as machines do. Set NET if this range is taken.
networks:
  default:
    ipam:
      config: [{subnet: "${NET:-172.29.46}.0/24", ip_range: "${NET:-172.29.46}.128/25", gateway: "${NET:-172.29.46}.1"}]

volumes:
  generated:
  secrets-operator:
  secrets-server:
  secrets-client:
  secrets-consul:
  secrets-monitoring:
  consul-a:
  consul-b:
  consul-c:
  server-a:
  server-b:
  server-c:
  client-a:
  client-b:
  client-c:
  exporter:
  prometheus-1:
  prometheus-2:
  alertmanager-1:
  alertmanager-2:

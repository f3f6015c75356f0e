# What watches the cluster of compose.yaml; `outrider build -f compose/outrider.yaml -o compose/generated` renews it.
# Addresses are as Prometheus and Alertmanager see them, inside the containers' network.
cluster: demo
# The advice names `docker compose`. Remove this line in a copy for a real cluster.
demo: containers
region: global
expected_servers: 3
servers:
  - {name: server-1, address: "server-1:4646"}
  - {name: server-2, address: "server-2:4646"}
  - {name: server-3, address: "server-3:4646"}
clients:
  - {name: client-1, address: "client-1:4646"}
  - {name: client-2, address: "client-2:4646"}
serve: {name: exporter, address: "exporter:4650", url: "http://127.0.0.1:4650", signed_links: true}
drop_unused_metrics: true
prometheus: "prometheus:9090"
alertmanager: "alertmanager:9093"
links:
  alertmanager: "http://127.0.0.1:9093"
  dashboard: "http://127.0.0.1:3000/d/outrider-cluster"
receivers:
  - name: screen
    webhook: {url: "http://receiver:9095/"}
    watchdog: true

# What watches the cluster of compose.yaml. With `datacenter`, a lost zone is one alert.
cluster: production
servers:
  - {name: server-a, address: "server-a:4646", datacenter: a}
  - {name: server-b, address: "server-b:4646", datacenter: b}
  - {name: server-c, address: "server-c:4646", datacenter: c}
clients:
  - {name: client-a, address: "client-a:4646", datacenter: a}
  - {name: client-b, address: "client-b:4646", datacenter: b}
  - {name: client-c, address: "client-c:4646", datacenter: c}
serve: {name: exporter, address: "exporter:4650", url: "http://127.0.0.1:4750"}
scrape:
  scheme: https
  ca_file: /secrets/ca.pem
  cert_file: /secrets/cert.pem
  key_file: /secrets/key.pem
  server_name: "{role}.{region}.nomad"
prometheus: ["prometheus-1:9090", "prometheus-2:9090"]
alertmanager: ["alertmanager-1:9093", "alertmanager-2:9093"]
links:
  runbooks: "http://127.0.0.1:9195/runbooks"
receivers:
  - name: screen
    webhook: {url: "http://receiver:9095/"}
    watchdog: true

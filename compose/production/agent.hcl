# What servers and clients share. secrets.json adds the token for Consul and, on servers, the gossip key.
data_dir = "/var/lib/outrider"

acl {
  enabled = true
}

tls {
  http                   = true
  rpc                    = true
  verify_server_hostname = true
  verify_https_client    = true
  ca_file                = "/secrets/ca.pem"
  cert_file              = "/secrets/cert.pem"
  key_file               = "/secrets/key.pem"
}

# The agents find each other through the Consul at CONSUL_HTTP_ADDR.
consul {
  ssl                  = true
  ca_file              = "/secrets/consul-ca.pem"
  checks_use_advertise = true
}

telemetry {
  prometheus_metrics         = true
  publish_allocation_metrics = true
  publish_node_metrics       = true
  disable_hostname           = true
  collection_interval        = "1s"
}

# Consul's servers. secrets.json adds the gossip key and the tokens.
server               = true
bootstrap_expect     = 3
retry_join           = ["consul-a", "consul-b", "consul-c"]
retry_interval       = "2s"
data_dir             = "/consul/data"
client_addr          = "0.0.0.0"
disable_update_check = true

ports {
  http  = -1
  https = 8501
}

performance {
  raft_multiplier = 1
}

ca_file                = "/secrets/ca.pem"
cert_file              = "/secrets/cert.pem"
key_file               = "/secrets/key.pem"
verify_incoming_rpc    = true
verify_outgoing        = true
verify_server_hostname = true

acl {
  enabled        = true
  default_policy = "deny"
}

"""Access control: policies, rights, principals, and the access rule of each RPC."""

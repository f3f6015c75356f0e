"""HashiCorp Vault, from which the tasks of a client get tokens and secrets."""

"""The keys, logins and certificate of `serve`, and the access that Nomad last confirmed."""

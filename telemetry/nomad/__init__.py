"""One picture of Nomad: the typed bodies of its API, their reader, and the diagnosis of causes."""

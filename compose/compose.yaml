# The services are in the root of the clone, because podman-compose does not adjust the paths of an included file.
include:
  - ../compose.yaml

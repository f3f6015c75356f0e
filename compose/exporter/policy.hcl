# The rights that `outrider serve`, `configure`, `check` and `top` need. None of them can change anything.
#   nomad acl policy apply outrider policy.hcl
#   nomad acl token create -name outrider -policy outrider -global > nomad-token
agent {
  policy = "read"
}

operator {
  policy = "read"
}

node {
  policy = "read"
}

plugin {
  policy = "read"
}

namespace "*" {
  policy = "read"

  # Paths and times, without values: an incident can then name the variable that was changed.
  variables {
    path "*" {
      capabilities = ["list"]
    }
  }
}

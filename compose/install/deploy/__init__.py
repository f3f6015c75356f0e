"""`outrider deploy`, and the Nomad jobs that `outrider build` writes."""

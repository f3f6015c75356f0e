"""`outrider why`: explains a job or the cluster. docs/on-call/why.md is its manual."""

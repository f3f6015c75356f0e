"""`outrider why`: explains a job or the cluster. WHY.md is its manual."""

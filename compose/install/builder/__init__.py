"""What `outrider build` writes."""

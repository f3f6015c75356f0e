"""Recording rules: the series that they write, and their expressions."""

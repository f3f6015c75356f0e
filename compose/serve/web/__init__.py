"""The web pages that people open on `outrider serve`. They only read."""

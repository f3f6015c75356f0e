"""The links and the quoting in the annotations of alerts."""

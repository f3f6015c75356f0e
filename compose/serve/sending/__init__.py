"""The threads in which both ways of sending run."""

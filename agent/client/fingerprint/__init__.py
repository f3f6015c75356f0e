"""Fingerprints the host: one module for each subject, with parsing separate from I/O."""

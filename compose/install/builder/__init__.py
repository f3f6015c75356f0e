"""Generates the files of `outrider build`."""

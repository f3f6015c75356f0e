"""Requests for the data of a region: which regions a caller asks about, and the history that it may read."""

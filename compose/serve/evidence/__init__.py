"""The past incidents of a region, and a snapshot of each job at the time when its alert fired."""

"""The history of a region's jobs in SQLite: failures of allocations, availability and runs. `why` and `report` read it."""

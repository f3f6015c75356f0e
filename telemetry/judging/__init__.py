"""Alert evaluation in `outrider serve`: findings, and the records of open alerts. Pure apart from the ledger's lock."""

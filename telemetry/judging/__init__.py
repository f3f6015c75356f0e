"""What `outrider serve` decides and remembers: findings, and the records of open alerts. Pure but for the ledger's lock."""

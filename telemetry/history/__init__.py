"""The failures of allocations: how to read them from Nomad's bodies, and how `outrider serve` keeps them."""

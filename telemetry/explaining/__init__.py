"""Explains a job from its versions and allocations. `serve` and `outrider why` both use it."""

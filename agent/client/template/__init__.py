"""Go's template language, with the functions that Nomad gives to `template` blocks."""

"""The production example: its files, and the two scripts that set it up."""

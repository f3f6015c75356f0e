"""Compares a message by its facts, so that a test does not pin the words between them."""

import re


class Says:
    """Equal to each text that has all *facts* in this order, none of them as part of a longer word or number."""

    __hash__ = None

    def __init__(self, *facts):
        self._facts = facts

    def __eq__(self, text):
        pattern = ".*".join(rf"(?<!\w){re.escape(str(fact))}(?!\w)" for fact in self._facts)
        return isinstance(text, str) and re.search(pattern, text, re.DOTALL) is not None

    def __repr__(self):
        return f"Says{self._facts!r}"

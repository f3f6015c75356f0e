"""What a set of policies allows.

Blocks of the same name add up, and `deny` cancels them. Of several names, only the closest counts: the name itself, or
else the pattern with the most characters other than `*`.
"""

from collections.abc import Iterable

from agent.acl.policy import DENY, read_policy
from agent.shared.patterns import wildcard_matches

ANYTHING = ""
"""Pass this as the capability to test for any capability."""


class Rights:
    """The combined rights of the policies with these *rules*; all rights if *management* is set."""

    def __init__(self, rules: Iterable[str] = (), *, management: bool = False) -> None:
        self.management = management
        self._blocks: dict[str, dict[str, frozenset[str]]] = {}
        grants = (grant for text in rules for grant in read_policy(text))
        for grant in sorted(grants, key=lambda each: (each.pattern.count("*") - len(each.pattern), each.pattern)):
            named = self._blocks.setdefault(grant.block, {})
            named[grant.pattern] = grant.capabilities.union(named.get(grant.pattern, ()))

    def may(self, block: str, capability: str, name: str = "") -> bool:
        """Return whether the *block* for *name* grants *capability*."""
        return self.management or _grants(self.closest(block, name), capability)

    def may_in(self, namespace: str, capability: str) -> bool:
        """Return whether *capability* is granted in *namespace*."""
        return self.may("namespace", capability, namespace)

    def may_somewhere(self, block: str, capability: str) -> bool:
        """Return whether a *block* of any name grants *capability*."""
        return self.management or any(_grants(each, capability) for each in self._blocks.get(block, {}).values())

    def may_list(self, namespace: str, capability: str) -> bool:
        """As `may_in`, for a list that is filtered afterwards: "*" needs the capability in some namespace."""
        return self.may_somewhere("namespace", capability) if namespace == "*" else self.may_in(namespace, capability)

    def closest(self, block: str, name: str) -> frozenset[str] | None:
        """Return the capabilities of the *block* that counts for *name*; None if none matches."""
        named = self._blocks.get(block, {})
        if name in named:
            return named[name]
        return next((found for pattern, found in named.items() if "*" in pattern and matches(pattern, name)), None)


def _grants(capabilities: frozenset[str] | None, wanted: str) -> bool:
    return bool(capabilities and DENY not in capabilities and (wanted == ANYTHING or wanted in capabilities))


def matches(pattern: str, name: str) -> bool:
    """Return whether *name* matches *pattern*, in which `*` is any text."""
    return wildcard_matches(pattern, name)

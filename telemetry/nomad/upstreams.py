"""Finds the services that a template reads. Pure.

Source: consul-template, "Templating language": `service`, `connect` and `nomadService`.
"""

import re
from collections.abc import Iterator

_NAME = r"""["`]([^"`\s]{1,300})["`]"""
_CALL = re.compile(
    rf"(?<![\w.$])(nomadService|service|connect)\s+(?:\d+\s+(?:\([^()]{{0,100}}\)|\S{{1,100}})\s+)?{_NAME}"
)
_PIPE = re.compile(rf"(?:^-?|\b(?:range|with|if)|=|\()\s{{0,20}}{_NAME}\s*\|\s*(nomadService|service|connect)\b")
_LOCAL = re.compile(r"(?:[\w=:.-]+\.)?([\w-]+)(?:[~|].*)?")
"""A query for another datacenter, namespace or peer does not match."""


def services_read(template: str) -> Iterator[tuple[str, str]]:
    """Yield the provider and the name of each service. A name that the template computes is missed."""
    for action in (part.partition("}}")[0] for part in template.split("{{")[1:]):
        if action.lstrip("- ").startswith("/*"):
            continue
        for function, query in (*_CALL.findall(action), *(each[::-1] for each in _PIPE.findall(action))):
            if found := _LOCAL.fullmatch(query):
                yield "nomad" if function == "nomadService" else "consul", found[1]

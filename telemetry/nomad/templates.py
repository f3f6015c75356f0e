"""What a task's template needs in order to render. Pure.

Source: consul-template, "Templating language". `nomadVar` blocks until its variable exists.
"""

import re
from collections.abc import Iterable, Iterator

import msgspec
from msgspec.structs import force_setattr

from telemetry.nomad.upstreams import actions_of, services_named, services_read

_STRING = re.compile(r'"[^"]*"|`[^`]*`')
_OF_CONSUL = re.compile(
    r"(?<![\w.$])(?:key|keyExists|keyOrDefault|ls|safeLs|tree|safeTree|services?|connect|nodes?|datacenters|caLeaf|caRoots)\b"
)
_OF_OTHER_SOURCES = re.compile(r"(?<![\w.$])(?:secrets?|pkiCert|nomadServices?|file|plugin)\b")
_VARIABLE = re.compile(r"""(?<![\w.$])nomadVar\s+["`]([\w~/-]{1,128})["`]""")
_PATH = re.compile(r"""(?<![\w.$])(?:nomadVar|secrets?|key)\s+["`]([\w~./-]{1,128})["`@?]""")
_SHORT_CIRCUIT = re.compile(r"(?<![\w.$])(?:and|or)\s")
_KEYWORD = re.compile(r"(?:if|with|range|define|block|else|end)\b")


class Template(msgspec.Struct, frozen=True, gc=False):
    """A template of a task. The fields in lower case are not from Nomad."""

    DestPath: str = ""
    ChangeMode: str = "restart"
    EmbeddedTmpl: str = ""
    """Dropped at once, because it is large and can hold secrets."""
    services: tuple[tuple[str, str], ...] = ()
    """The provider and the name of each service that the template reads or names."""
    LeftDelim: str = ""
    RightDelim: str = ""
    Once: bool = False
    variables: tuple[str, ...] = ()
    """The Nomad variables without which it cannot render."""
    watches_consul: bool = False
    paths: tuple[str, ...] = ()
    """The literal paths of the variables, secrets and keys that it reads."""
    reads_only_variables: bool = False
    """Whether it is known to change only when somebody writes a Nomad variable."""

    def __post_init__(self) -> None:
        if text := self.EmbeddedTmpl:
            delimiters = self.LeftDelim or "{{", self.RightDelim or "}}"
            actions = list(actions_of(text, *delimiters))
            services = (*services_read(text, *delimiters), *services_named(text))
            reads_consul = any(_OF_CONSUL.search(_STRING.sub("", action)) for action in actions)
            reads_others = any(_OF_OTHER_SOURCES.search(_STRING.sub("", action)) for action in actions)
            force_setattr(self, "reads_only_variables", not reads_consul and not reads_others)
            force_setattr(self, "services", tuple(dict.fromkeys(services)))
            force_setattr(self, "variables", tuple(dict.fromkeys(_required_variables(actions))))
            force_setattr(self, "paths", tuple(sorted({path for action in actions for path in _PATH.findall(action)})))
            force_setattr(self, "watches_consul", reads_consul and not self.Once)
        for name in ("EmbeddedTmpl", "LeftDelim", "RightDelim"):
            force_setattr(self, name, "")


def _required_variables(actions: Iterable[str]) -> Iterator[str]:
    """Yield the variables of the task's own namespace that are read under no condition."""
    is_certain = [True]  # For each open block: whether it always runs.
    for action in actions:
        found = _KEYWORD.match(action)
        keyword = found[0] if found else ""
        if keyword == "else":
            is_certain[-1] = False
        paths = _VARIABLE.findall(action) if is_certain[-1] and not _SHORT_CIRCUIT.search(action) else []
        yield from paths
        if keyword == "end" and len(is_certain) > 1:
            is_certain.pop()
        elif keyword not in {"", "else", "end"}:
            is_certain.append(bool(paths) and _VARIABLE.sub("", action).strip() == "with")

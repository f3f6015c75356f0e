"""Fills the labels of one alert, and the addresses of its cluster, into a runbook.

Label values are untrusted, because users choose them and a link can carry any value. They appear only in commands and
code spans, each as one shell word or one PromQL string. Neither form contains a backtick or a control character, so no
value can inject Markdown.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from telemetry.apis.job_login import USER
from telemetry.shared.commands import IN_TEXT, Place, shell_word, with_place
from telemetry.shared.demo import Demo

LABELS: Mapping[str, str] = {
    "CLUSTER": "cluster",
    "REGION": "region",
    "INSTANCE": "instance",
    "NAMESPACE": "namespace",
    "JOB": "exported_job",
    "GROUP": "task_group",
    "TASK": "task",
    "PLUGIN": "plugin",
    "NODE_ID": "node_id",
    "POOL": "node_pool",
    "ZONE": "datacenter",
}
"""Maps each shell variable to its alert label."""

SERVER = "SERVER"
VARIABLES: Mapping[str, str] = {
    SERVER: "the URL of a running server of the region",
    "PROMETHEUS": "the URL of your Prometheus",
    "ALERTMANAGER": "the URL of your Alertmanager",
    "ADDRESS": "the URL of the alert's `instance`, without a path. Prometheus lists it on its Targets page",
    **{name: f"the alert's label `{label}`" for name, label in LABELS.items()},
    "REGION": "the name of the Nomad region",
}
"""What a reader must set each variable to, if the page does not know its value."""

QUERY = re.compile(r"(promtool query instant \$PROMETHEUS) '([^']+)'")
"""Matches a query in a runbook's source file."""

_NAMES = "|".join(LABELS)
_PLACE = re.compile(
    rf"""{QUERY.pattern}|(?P<dashes>-- )?"\$(?P<word>{_NAMES})"|"\\"\$(?P<matcher>{_NAMES})\\""|`\$(?P<span>{_NAMES})`"""
)
_FILLED = re.compile(f'(?=promtool|nomad|outrider|[-"`])(?:{_PLACE.pattern}|{IN_TEXT.pattern})')
"""One pass fills in everything, so that no value is mistaken for a variable or a command. The lookahead only saves time."""
_IN_QUERY = re.compile(rf'"\$({_NAMES})"')
_PLAIN = re.compile(r"[\w./:-]+", re.ASCII)


@dataclass(frozen=True, slots=True, kw_only=True)
class Subject:
    """What is known about one alert. Anything else stays a shell variable, which the page explains.

    *labels* have our names. *servers* are the URLs of the region's servers, and *address* is that of the `instance`.
    Commands send the reader's token to these URLs, so they must never come from a link.
    """

    labels: Mapping[str, str] = field(default_factory=dict)
    servers: tuple[str, ...] = ()
    prometheus: str = ""
    alertmanager: str = ""
    address: str = ""
    with_login: frozenset[str] = frozenset()
    """The URLs that need the password of the deployed job."""
    tls_server_name: str = ""
    nomad_region: str = ""
    """Nomad's own name of the region, if it is known. The label can differ."""
    is_standalone: bool = False
    """Whether the installation is `serve --notify`, without Prometheus and Alertmanager."""
    has_outrider: bool = True
    """Whether the reader has the command `outrider`. The mixin needs no installation."""
    demo: Demo | None = None


def with_subject(page: str, alert: str, subject: Subject) -> str:
    """Return *page* with the values of *subject*. "First look" starts by explaining the remaining variables."""
    values = {name: subject.labels[label] for name, label in LABELS.items() if subject.labels.get(label)}

    def value(found: re.Match[str]) -> str:
        if found["subcommand"]:
            return _with_place(found[0], subject)
        if found[1]:
            return f"{found[1]} {_query(found[2], values)}"
        text = values.get(found["word"] or found["matcher"] or found["span"])
        if text is None:
            return found[0]
        if found["matcher"]:
            return _matcher_value(text)
        if found["span"]:
            return f"`{shell_word(text)}`"
        return f"{found['dashes'] or '' if text.startswith('-') else ''}{shell_word(text)}"

    used = {name for name in VARIABLES if re.search(rf"\${name}\b", page)}
    if IN_TEXT.search(page):
        used |= {SERVER} if subject.nomad_region else {SERVER, "REGION"}
    set_up = "\n\n".join(_set_up(alert, [name for name in VARIABLES if name in used - values.keys()], subject))
    before, heading, after = page.partition("## First look\n")
    return f"{_FILLED.sub(value, before)}{heading}{set_up}\n\n{_FILLED.sub(value, after)}"


def _server_variable(subject: Subject) -> str:
    """Return the shell variable for the server's URL.

    Its name has the cluster and the region, so that a value from another region's runbook is never used.
    """
    names = (subject.labels.get(label) for label in ("cluster", "region"))
    return re.sub(r"\W", "_", "_".join((SERVER, *filter(None, names))), flags=re.ASCII)


def _with_place(text: str, subject: Subject) -> str:
    """Return the command in *text*, directed at the region. An unknown part is a variable that must be set."""
    server = subject.servers[0] if len(subject.servers) == 1 else ""
    region = subject.nomad_region or subject.labels.get("region", "")
    cluster = subject.labels.get("cluster", "")
    quoted = Place(
        cluster=cluster and shell_word(cluster),
        region=shell_word(region) if region else '"${REGION:?}"',
        address=shell_word(server) if server else f'"${{{_server_variable(subject)}:?}}"',
        tls_server_name=subject.tls_server_name and shell_word(subject.tls_server_name),
    )
    # With an empty -address, `nomad` would ask the shell's agent.
    agent = shell_word(subject.address) if subject.address else '"${ADDRESS:?}"'
    return with_place(text, quoted, quote=str).replace('-address "$ADDRESS"', f"-address {agent}", 1)


def _set_up(alert: str, names: list[str], subject: Subject) -> Iterator[str]:
    """Yield commands that set the shell variables *names*, and instructions for variables with unknown values."""
    urls = {"PROMETHEUS": subject.prometheus, "ALERTMANAGER": subject.alertmanager, "ADDRESS": subject.address}
    lines = {name: f"{name}={_url_word(url, subject)}" for name, url in urls.items() if url and name in names}
    if signs_in := any(urls[name] in subject.with_login for name in lines):
        yield (
            "To sign in, run `read -rs PASSWORD` and paste the password of the monitoring. `outrider deploy` saves it\n"
            "in `outrider-password`. If you chose a password with punctuation, percent-encode it."
        )
    if len(subject.servers) > 1 and SERVER in names:
        lines[SERVER] = _choice_of_server(subject)
    if lines:
        yield "\n".join(
            ["Then paste this:" if signs_in else "Paste this into your shell first:", "```sh", *lines.values(), "```"]
        )
    known = {*lines, SERVER} if subject.servers else {*lines}
    if unknown := [name for name in names if name not in known]:
        shown = {SERVER: _server_variable(subject)}
        items = (f"- `{shown.get(name, name)}`: {VARIABLES[name]}." for name in unknown)
        yield "\n".join(["Set these shell variables:", *items])
    if labels := [name for name in unknown if name in LABELS]:
        lines_of_help = [f"To set a name with special characters, run `read -r {labels[-1]}` and paste the name."]
        if subject.has_outrider:
            lines_of_help.append(
                f"While the alert fires, `{_own_command(alert, subject)}` fills in the labels for you."
            )
        yield "\n".join(lines_of_help)
    if SERVER in names:
        yield "If Nomad uses ACLs or TLS, export `NOMAD_TOKEN` and your certificate variables for this cluster."


def _own_command(alert: str, subject: Subject) -> str:
    """Return the command that prints this page. It does not ask Nomad, and it finds an unknown place by itself."""
    words = ["outrider", "runbook", alert]
    for name in ("cluster", "region"):
        if subject.labels.get(name):
            words += [f"-{name}", shell_word(subject.labels[name])]
    return " ".join(words)


def _url_word(url: str, subject: Subject) -> str:
    """Return *url* as one shell word, with the login if it needs one. The page never has the password itself."""
    if url not in subject.with_login:
        return shell_word(url)
    scheme, _, rest = url.partition("://")
    return f'{scheme}://{USER}:"$PASSWORD"@{shell_word(rest)}'


def _choice_of_server(subject: Subject) -> str:
    """Return the commands that set the server's variable to the first server that answers."""
    variable = _server_variable(subject)
    urls = " ".join(map(shell_word, subject.servers))
    probe = _with_place("nomad operator metrics", subject)
    lines = (
        # The reader exports this cluster's token. Outrider would tie that token to an old NOMAD_ADDR.
        "unset NOMAD_ADDR NOMAD_REGION",
        f"for {variable} in {urls}; do",
        f'  timeout 5 {probe} >/dev/null 2>&1 && echo "Using ${variable}" && break',
        "done",
    )
    return "\n".join(lines)


def _query(query: str, values: Mapping[str, str]) -> str:
    """Return *query* as one shell word. If variables are left in it, the shell must expand them and nothing else."""
    query = _IN_QUERY.sub(lambda found: _promql_string(values[found[1]]) if found[1] in values else found[0], query)
    if not _IN_QUERY.search(query):
        return f"'{query}'"
    escaped = re.sub(rf"\\(?![uU])|`|\$(?!{_NAMES})", r"\\\g<0>", query.replace('"', "'"))
    return '"' + escaped.replace("!~", "\"'!'\"~") + '"'


def _promql_string(text: str) -> str:
    """Return *text* as a PromQL string with no character that is special in either kind of shell quotes."""

    def escaped(found: re.Match[str]) -> str:
        code = ord(found[0].encode(errors="replace").decode())
        return f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"

    return '"' + re.sub(r"[^\w ./:@+=-]", escaped, text) + '"'


def _matcher_value(text: str) -> str:
    """Return *text* as the value of a matcher for amtool. Without quotes, a leading `~` would make it a pattern."""
    if _PLAIN.fullmatch(text):
        return text
    return shell_word('"' + re.sub(r'["\\]', r"\\\g<0>", text).replace("\n", "\\n") + '"')

"""Fills the labels of one alert, and the addresses of its cluster, into a runbook.

Label values are untrusted, because users choose them and a link can carry any value. They appear only in commands and
code spans, each as one shell word or one PromQL string. Neither form contains a backtick or a control character, so no
value can inject Markdown.
"""

import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from telemetry.apis.job_login import USER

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

VARIABLES: Mapping[str, str] = {
    "NOMAD_ADDR": "the URL of a running server of the region. Export it",
    "PROMETHEUS": "the URL of your Prometheus",
    "ALERTMANAGER": "the URL of your Alertmanager",
    "ADDRESS": "the URL of the alert's `instance`, without a path. Prometheus lists it on its Targets page",
    **{name: f"the alert's label `{label}`" for name, label in LABELS.items()},
}
"""What a reader must set each variable to, if the page does not know its value."""

QUERY = re.compile(r"(promtool query instant \$PROMETHEUS) '([^']+)'")
"""Matches a query in a runbook's source file."""

_NAMES = "|".join(LABELS)
_PLACE = re.compile(
    rf"""{QUERY.pattern}|(?P<dashes>-- )?"\$(?P<word>{_NAMES})"|"\\"\$(?P<matcher>{_NAMES})\\""|`\$(?P<span>{_NAMES})`"""
)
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


def with_subject(page: str, alert: str, subject: Subject) -> str:
    """Return *page* with the values of *subject*. "First look" starts by explaining the remaining variables."""
    values = {name: subject.labels[label] for name, label in LABELS.items() if subject.labels.get(label)}

    def value(found: re.Match[str]) -> str:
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
    used |= {"NOMAD_ADDR"} if re.search(r"(?:^|[`(])nomad ", page, re.MULTILINE) else set()
    set_up = "\n\n".join(_set_up(alert, [name for name in VARIABLES if name in used - values.keys()], subject))
    before, heading, after = page.partition("## First look\n")
    return f"{_PLACE.sub(value, before)}{heading}{set_up}\n\n{_PLACE.sub(value, after)}"


def shell_word(text: str) -> str:
    """Return *text* as one word of a shell command.

    Text with backticks or control characters is hex-escaped inside `$'...'`. A backtick would end the runbook's Markdown
    code span, and a terminal would act on control characters. A shell without `$'...'`, such as dash, passes the escapes
    literally: the argument is wrong, but no other command runs.
    """
    if text.isprintable() and "`" not in text:
        return shlex.quote(text)
    return "$'" + "".join(f"\\x{byte:02x}" for byte in text.encode(errors="replace")) + "'"


def _set_up(alert: str, names: list[str], subject: Subject) -> Iterator[str]:
    """Yield commands that set the shell variables *names*, and instructions for variables with unknown values."""
    urls = {"PROMETHEUS": subject.prometheus, "ALERTMANAGER": subject.alertmanager, "ADDRESS": subject.address}
    lines = {name: f"{name}={_url_word(url, subject)}" for name, url in urls.items() if url and name in names}
    if signs_in := any(urls[name] in subject.with_login for name in lines):
        yield (
            "To sign in, run `read -rs PASSWORD` and paste the password of the monitoring. `outrider deploy` saves it\n"
            "in `outrider-password`. If you chose a password with punctuation, percent-encode it."
        )
    if subject.servers and "NOMAD_ADDR" in names:
        lines["NOMAD_ADDR"] = _choice_of_server(subject.servers)
    if lines:
        yield "\n".join(
            ["Then paste this:" if signs_in else "Paste this into your shell first:", "```sh", *lines.values(), "```"]
        )
    if unknown := [name for name in names if name not in lines]:
        items = (f"- `{name}`: {VARIABLES[name]}." for name in unknown)
        yield "\n".join(["Set these shell variables:", *items])
    if labels := [name for name in unknown if name in LABELS]:
        yield (
            f"To set a name with special characters, run `read -r {labels[-1]}` and paste the name.\n"
            f"While the alert fires, `outrider runbook {alert}` fills in the labels for you."
        )
    if "NOMAD_ADDR" in names:
        yield "If Nomad uses ACLs or TLS, also export `NOMAD_TOKEN` and your certificate variables."


def _url_word(url: str, subject: Subject) -> str:
    """Return *url* as one shell word, with the login if it needs one. The page never has the password itself."""
    if url not in subject.with_login:
        return shell_word(url)
    scheme, _, rest = url.partition("://")
    return f'{scheme}://{USER}:"$PASSWORD"@{shell_word(rest)}'


def _choice_of_server(servers: tuple[str, ...]) -> str:
    """Return the commands that point `nomad` at the first of *servers* that answers, and at its own region."""
    urls = " ".join(map(shell_word, servers))
    if len(servers) == 1:
        return f"unset NOMAD_REGION; export NOMAD_ADDR={urls}"
    return (
        f"unset NOMAD_REGION\nfor NOMAD_ADDR in {urls}; do\n"
        '  export NOMAD_ADDR; timeout 5 nomad operator metrics >/dev/null 2>&1 && echo "Using $NOMAD_ADDR" && break\ndone'
    )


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

"""The texts and links of the mixin's alerts. Its targets may have no labels, and it has only three dashboards."""

import re
from dataclasses import replace

from alert_rules.alerts import BY_NAME, agents, clients, quorum, raft, scheduler
from alert_rules.mixin.scrape_jobs import cluster_label_of
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import AlertRule
from alert_rules.queries.dialect import CLUSTER as CLUSTER_LABEL
from alert_rules.queries.dialect import INSTANCE, REGION, Dialect
from alert_rules.queries.series import SCRAPE_JOB_LABEL
from alert_rules.texts.quoting import with_quoted_values
from alert_rules.texts.views import CLUSTER, RAFT, SCHEDULER, On
from telemetry.shared.commands import UNKNOWN_ADDRESS, UNKNOWN_REGION

DASHBOARDS = (CLUSTER, RAFT, SCHEDULER)

_PANELS = {
    clients.MANY_DOWN.alert: On(CLUSTER, "Clients down"),
    clients.CLIENT_DOWN.alert: On(CLUSTER, "Clients down"),
    agents.MISSING.alert: On(CLUSTER, "Server state"),
    raft.LEASE_LOST.alert: On(CLUSTER, "Recent elections"),
    raft.FLAPPING.alert: On(CLUSTER, "Recent elections"),
    scheduler.BLOCKED.alert: On(SCHEDULER, "Blocked evaluations"),
}
"""For the alerts whose first panel is on another dashboard."""

_REWORDED = {
    "Most servers do not answer Prometheus.": "Most or all servers do not answer Prometheus.",
    "-address SERVER_URL` for each server": "-stale` on each leader",
    "If you removed the server on purpose, lower `expected_servers` instead.": "If it is gone for good, add a new one.",
    "lower `expected_servers` instead": "remove the old targets from Prometheus, and silence this alert for {memory}",
    "Prometheus cannot scrape the client.": "Prometheus cannot scrape the client, or it has left service discovery.",
    "Run `outrider check`.": "Open the list of targets in Prometheus.",
    ", but Outrider cannot see whether the jobs still run": "",
    "changes will be lost.": "changes will be lost. If you run several clusters, give each its own label or scrape job.",
}
"""Replaces the advice that needs an installation."""

_SERVERS_FORGOTTEN = "the servers left service discovery {memory} ago, even if they are still down"
_ENDS_ALSO_IF = {
    quorum.QUORUM_LOST.alert: _SERVERS_FORGOTTEN,
    quorum.NO_LEADER.alert: _SERVERS_FORGOTTEN,
    quorum.AT_RISK.alert: "service discovery has had one server or none for {memory}",
    quorum.SHRUNK.alert: _SERVERS_FORGOTTEN,
    quorum.SERVER_DOWN.alert: _SERVERS_FORGOTTEN,
    clients.CLIENT_DOWN.alert: "the client has left service discovery, and has been down for {memory}",
    clients.MANY_DOWN.alert: "the clients have left service discovery, and have been down for {memory}",
}

_MISSING_SERVERS = ("Missing servers", "outrider:server_up%[1]s == 0 or outrider:server_vanished%[1]s")
_NAMED_SERVERS = {
    quorum.QUORUM_LOST.alert: _MISSING_SERVERS,
    quorum.NO_LEADER.alert: _MISSING_SERVERS,
    quorum.AT_RISK.alert: _MISSING_SERVERS,
    quorum.SHRUNK.alert: _MISSING_SERVERS,
    quorum.TWO_LEADERS.alert: ("Leaders", "outrider:leader%[1]s"),
}
"""The heading and the query of the servers that an alert lists. `%[1]s` stands for the matchers of its region."""

_UNKNOWN_PLACE = f" -address {UNKNOWN_ADDRESS} -region {UNKNOWN_REGION}"
_IN_PARENTHESES = re.compile(r"\((cluster \{\{[^}]+\}\}), (region \{\{[^}]+\}\})\)")
_PLACE = re.compile(r"(?P<words>(?: of| in)? (?:cluster|region)) \{\{ (?P<label>\$labels\.\w+) \}\}")


def with_own_texts(rule: AlertRule, memory: str) -> AlertRule:
    """Return *rule* with the mixin's advice and panel. *memory* is how long the rules remember a server."""
    description = " ".join(rule.description.removesuffix(BY_NAME[rule.alert].closing).split())
    for ours, plain in _REWORDED.items():
        description = description.replace(ours, plain.format(memory=memory))
    if rule.alert in _ENDS_ALSO_IF:
        rule = replace(rule, ends_also_if=_ENDS_ALSO_IF[rule.alert].format(memory=memory))
    panel = _PANELS.get(rule.alert, On(rule.dashboard, rule.panel))
    return replace(
        rule,
        summary=_IN_PARENTHESES.sub(r"in \1 in \2", rule.summary),
        description=description,
        dashboard=panel.dashboard,
        panel=panel.title,
    )


def with_servers(description: str, alert: str, dialect: Dialect) -> str:
    """Return the template *description*, which begins with the servers that *alert* is about, if there are any."""
    if alert not in _NAMED_SERVERS:
        return description
    heading, query = _NAMED_SERVERS[alert]
    labels = dialect.grouping((CLUSTER_LABEL, REGION, SCRAPE_JOB_LABEL))
    matchers = ",".join(f"{label}=%q" for label in labels)
    values = " ".join(f"$labels.{label}" for label in labels)
    instance = dialect.label(INSTANCE)
    servers = f'printf "{{{matchers}}}" {values} | printf "{query}" | query | sortByLabel "{instance}"'
    name = with_quoted_values(f"{{{{ .Labels.{instance} }}}}", trusted=())
    names = f"{{{{ range $place, $_ := . }}}}{{{{ if $place }}}}, {{{{ end }}}}{name}{{{{ end }}}}"
    return f"{{{{ with {servers} }}}}{heading}: {names}. {{{{ end }}}}{description}"


def with_local_commands(description: str) -> str:
    """Return *description* with commands for a shell on a server. The mixin knows no server's URL."""
    if _UNKNOWN_PLACE not in description:
        return description
    return description.replace(_UNKNOWN_PLACE, "") + " Run `nomad` on a server of this cluster and region."


def with_optional_places(template: str, group: Group) -> str:
    """Return *template* so that it names a cluster or region only if the alert has a label for it.

    Without the label `cluster`, the scrape job names the cluster. *group* is that of the alert.
    """

    def optional(place: re.Match[str]) -> str:
        name = place["label"]
        if place["words"].endswith("cluster"):
            name = f"or {name} $labels.{cluster_label_of(group)}"
        return f"{{{{ with {name} }}}}{place['words']} {{{{ . }}}}{{{{ end }}}}"

    return _PLACE.sub(optional, template)

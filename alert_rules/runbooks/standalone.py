"""Rewrites a runbook for `serve --notify`, which has no Prometheus, Alertmanager, dashboards or generated files."""

import re
from collections.abc import Collection, Mapping

from telemetry.alerting import alerts

_CHECK = re.compile(r"^### .+\n(?:.+\n)*\n?", re.MULTILINE)
_RUN_FROM_PROMETHEUS = re.compile(r"^```sh\nRUN=\$\(promtool .+\n.+\n", re.MULTILINE)
_SILENCE = re.compile(r"^```sh\namtool silence add -d (\w+)\n```$", re.MULTILINE)
_DASHBOARDS = re.compile(r"^## Dashboards\n(?:.+\n)*\n", re.MULTILINE)
_RELATED_ALERT = re.compile(
    r"^- (?:(?P<name>(?:Nomad|Outrider)\w+):|This alert (?:is inhibited|inhibits)) .+\n(?:  .+\n)*", re.MULTILINE
)
_EMPTY_RELATED_ALERTS = re.compile(r"^## Related alerts\n+(?=## )", re.MULTILINE)

_NEVER_FIRES = "**This alert needs the full installation.** `outrider serve --notify` does not send it."
_WHY_OF_JOB = """### Most likely cause
```sh
outrider why -namespace "$NAMESPACE" -- "$JOB"
```
- Look for: the `Cause` line. The `Next` line suggests a command.

"""
_WHY_OF_CLUSTER = """### Open alerts and their causes
Run this on the host of `serve`.
```sh
outrider why
```
- Look for: this alert and its cause, and other trouble that began at the same time.

"""
_RUN_BY_HAND = """Set `RUN` to the ID of the run. `nomad job status -namespace "$NAMESPACE" -- "$JOB"` lists the runs.
```sh
"""
_POLICY_FILE = "generated/policy.hcl"
_POLICY_SOURCE = "First save the policy under “A read-only token” in `docs/start/standalone.md` as `policy.hcl`.\n\n"

REWORDED: Mapping[str, str] = {
    "Then run `outrider build` and reload Prometheus.": "Then restart `serve`.",
    "and run `outrider build`.": "and restart `serve`.",
    "Then run `outrider build`.": "Then restart `serve`.",
    "Prometheus or `outrider serve` cannot reach the servers. Follow NomadMetricsMissing, and read the log of": (
        "`outrider serve` cannot reach the servers. Read the log of"
    ),
    "Prometheus can scrape all servers,": "All servers answer,",
    "Prometheus cannot scrape a server.": "a server is down.",
    "but Prometheus cannot reach it. Fix the route from Prometheus to the zone.": (
        "but `serve` cannot reach it. Fix the route from `serve` to the zone."
    ),
    "If Nomad still shows all clients as `ready` after a minute, only the scrapes are failing. Fix the network between"
    " Prometheus and the clients.": "If the agents are running, check port 4647 from the clients to the servers.",
    "drain them and remove them from Prometheus's targets.": "drain them.",
    "Without `outrider serve`, the alert means that Prometheus cannot scrape the client.": "",
    "remove the client from `outrider.yaml` and restart `serve`. To end the alert, run": "end the alert with",
    "Remove the server from `outrider.yaml`.": "If `outrider.yaml` lists the server, remove it there.",
    "The `serve` process `$INSTANCE` is running.": "`serve` is running.",
    "It may instead be unable to reach Alertmanager.": "",
    "If the log shows failed requests to Alertmanager, check the network from `serve` to Alertmanager. Also check"
    " `alertmanager` and `alertmanager_login` in `outrider.yaml`. 9. Otherwise `serve` and the rules are of different"
    " releases. Run `outrider check`. After an upgrade, run your `outrider build --apply` command.": "Otherwise restart `outrider serve`.",
    "the matching totals are missing from the dashboards.": "the matching totals are missing from `/metrics`.",
    "read the label `reason`. That label says": "read the `Cause` line. It says",
    "read the label `reason`.": "read the reason.",
    "is more than $used full. At the current rate, the disk will be full within four hours, or it is already $full"
    " full.": "is at least $full full.",
    "On Nomad versions before 1.11.3, this alert works only if you run `serve`. On those versions, the alert covers"
    " only servers.": "This alert covers only servers.",
    "- If Prometheus has the same certificate, it cannot scrape Nomad either.": "",
    "the files in `scrape.cert_file` and `scrape.key_file`.": "the files in `NOMAD_CLIENT_CERT` and `NOMAD_CLIENT_KEY`.",
    "in `serve.token_file`. 3. If the monitoring runs as a Nomad job, then run `outrider deploy`.": (
        "of `--token-file`. Or set `NOMAD_TOKEN`, and restart `serve`."
    ),
    "read the label `cause`.": "read the cause.",
}
"""Phrases of the runbooks, and their replacements, in the order in which they apply. A space also matches a line break."""


def is_sent(alert: str) -> bool:
    """Return whether `serve --notify` can send *alert*."""
    return alert in alerts.BY_NAME and alert != alerts.PROMETHEUS_UNAVAILABLE.name


def for_standalone(page: str, alert: str, labels: Collection[str]) -> str:
    """Return *page*, whose variables are not filled in yet. *labels* are those that *alert* has."""
    if not is_sent(alert):
        return page.replace("## Meaning\n", f"## Meaning\n{_NEVER_FIRES}\n\n", 1)
    page = _RUN_FROM_PROMETHEUS.sub(lambda _: _RUN_BY_HAND, page)
    page = _without_metrics(page, _WHY_OF_JOB if "exported_job" in labels else _WHY_OF_CLUSTER)
    page = _SILENCE.sub(lambda found: _silence(found[1], labels), page)
    page = _without_other_alerts(_DASHBOARDS.sub("", page))
    if _POLICY_FILE in page:
        page = page.replace(_POLICY_FILE, "policy.hcl").replace("## Remedy\n", f"## Remedy\n{_POLICY_SOURCE}")
    for phrase, replacement in REWORDED.items():
        page = pattern_of(phrase).sub(replacement, page)
    return page


def pattern_of(phrase: str) -> re.Pattern[str]:
    """Return the pattern that finds *phrase* across line breaks."""
    return re.compile(r"\s+".join(map(re.escape, phrase.split())))


def _without_metrics(page: str, why: str) -> str:
    """Drop the checks that need metrics. The text refers to the first check, so *why* takes the place of that one."""
    checks = _CHECK.findall(page)
    for check in filter(_needs_metrics, checks):
        page = page.replace(check, why if check == checks[0] else "")
    return page


def _needs_metrics(check: str) -> bool:
    return "$PROMETHEUS" in check or "-format prometheus" in check


def _silence(duration: str, labels: Collection[str]) -> str:
    start = f'outrider silence add --for {duration} --cluster "$CLUSTER" --region "$REGION"'
    if "exported_job" in labels:
        return f'```sh\n{start} --job "$NAMESPACE"/"$JOB"\n```'
    return "press “Quiet for 1 hour” on the incident's page."


def _without_other_alerts(page: str) -> str:
    """Keep only the related alerts that can fire. Inhibitions are Alertmanager's."""
    before, heading, after = page.partition("## Related alerts\n")
    after = _RELATED_ALERT.sub(lambda item: item[0] if is_sent(item["name"] or "") else "", after)
    return before + _EMPTY_RELATED_ALERTS.sub("", heading + after)

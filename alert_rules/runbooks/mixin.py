"""Rewrites a runbook for the mixin, whose users have neither `outrider` nor a list of their agents."""

import re
from collections.abc import Collection, Mapping

from alert_rules.runbooks.standalone import pattern_of

_SILENCE = re.compile(r"^amtool (silence add -d \w+)\n```$", re.MULTILINE)
_RELATED_ALERT = re.compile(r"^- ((?:Nomad|Outrider)\w+): .+\n(?:  .+\n)*", re.MULTILINE)
_EMPTY_RELATED_ALERTS = re.compile(r"\n## Related alerts\n\s*\Z")
_NAMED_BY_LABELS = "Replace `LABEL=VALUE` with the labels of the alert, such as `cluster`, `scrape_job` and `instance`."
_PLANNED_SILENCE = "silence the alert:\n```sh\namtool silence add -d 1h\n```"
_PLACEMENT_FAILURES = """### Placement failures of a job
Replace `NAMESPACE` and `JOB` with the namespace and ID of a blocked job.
```sh
nomad job status -namespace NAMESPACE JOB
```
- Look for: the reasons under `Placement Failure`."""

REWORDED: Mapping[str, str] = {
    # Targets may lack the label `role`, and a stopped agent may no longer be a target.
    'max by (instance) (up{role="server"}) == 0': "outrider:server_up == 0 or outrider:server_vanished",
    'max by (instance) (up{role="server"})': "outrider:server_up",
    'max by (instance, datacenter) (up{role="client"}) == 0': "outrider:client_target_up == 0 or outrider:client_vanished",
    'max by (instance) (changes(process_start_time_seconds{role="server"}[$events])) > 0': (
        "changes(process_start_time_seconds[$events]) > 0 and on (job, instance) outrider:server_target_up"
    ),
    # Only `serve` has these series.
    "### Placement failures This check needs `serve`. If you do not run `serve`, use `nomad job status -namespace"
    " NAMESPACE JOB` with the namespace and ID of a blocked job. ```sh promtool query instant $PROMETHEUS 'max by"
    " (namespace, exported_job, reason) (outrider_job_unplaced)' ``` - Good: no output. - Bad: any output. The value is"
    " the number of allocations that Nomad cannot place. The label `exported_job` identifies the job. The label `reason`"
    " says why the placement fails.": _PLACEMENT_FAILURES,
    "max by (server) (outrider_raft_log_entries)": "outrider:raft_log_entries",
    "This check needs `serve` or Outrider's agent.": "The value is an estimate.",
    # What the alerts mean.
    "Nomad lists client `$INSTANCE` as down. Without `outrider serve`, the alert means that Prometheus cannot scrape"
    " the client.": "Prometheus cannot scrape client `$INSTANCE`, or the client has left service discovery.",
    "Without `outrider serve`, the alert also fires": "The alert also fires",
    "The alert does not fire for regions of one or two servers.": "The alert does not fire for a single server.",
    "no leader for $contact. If the servers do not report how long they have had no leader, the alert waits $patience"
    " instead. In a new region, the alert waits two minutes for the first election.": "no leader for $for.",
    "It can also fire if Prometheus scrapes less often than `outrider.yaml` specifies.": (
        "It also fires if no target is a server."
    ),
    "It resolves within 100 s after a leader is back.": "It resolves about 200 s after a leader is back.",
    "More servers are up than `expected_servers` in `outrider.yaml` specifies.": "More servers are up than expected.",
    "NomadJobAllocationsUnknown names each service that forbids a replacement.": "",
    "that Prometheus or `outrider serve` cannot reach the servers. Follow NomadMetricsMissing, and read the log of"
    " `outrider serve`.": "that Prometheus cannot reach the servers. Follow NomadMetricsMissing.",
    "fires instead when the client stays down and `outrider serve` runs.": "fires instead when the client stays down.",
    "without `serve`, that alert fires": "fires",
    # What to do.
    "Follow the runbook of NomadClientNotReady.": (
        "Its data directory was copied from another\n"
        "   client. Stop the agent, move `client/client-id` and `client/secret-id` away, and start the agent."
    ),
    "remove the client from `outrider.yaml` and run `outrider build`. To end the alert, run `nomad node eligibility"
    " -disable NODE_ID`. Otherwise it ends within an hour after Nomad drops the client from its list.": (
        "remove its target from Prometheus, and silence the alert for $servers."
    ),
    "If the clients of a node pool come and go, list the pool in `serve.elastic_node_pools`.": (
        "If clients come and go, drain them before they stop."
    ),
    "add the client to `outrider.yaml` and run `outrider build`.": "add the client to its targets.",
    "correct `outrider.yaml`. Then run `outrider build` and reload Prometheus.": "correct Prometheus's targets.",
    "run `outrider check`. That command checks whether Prometheus uses the scrape interval from `outrider.yaml`.": (
        "check that Prometheus scrapes Nomad every 60 s or more often."
    ),
    "set `expected_servers` to the new number of servers. Then run `outrider build` and reload Prometheus.": (
        "remove the old targets from Prometheus. Keep three servers or more. The rules\n"
        "   expect the old number for $servers."
    ),
    # The label `instance` may be an address.
    'run `nomad server force-leave -- "$INSTANCE"."$REGION"`.': (
        "run `nomad server force-leave NAME`, with its name from the gossip members.\n  "
    ),
    "Remove the server from `outrider.yaml`. If you do not replace the server, lower `expected_servers`. Then run"
    " `outrider build`.": "Remove its target from Prometheus.\n   If you do not replace it, silence the alert for $servers.",
    "set `expected_servers` and run `outrider build`.": "remove the old targets from Prometheus.",
    "correct its region in `outrider.yaml` and run `outrider build`.": "give each region its own label or scrape job.",
    "Run `outrider recovery-plan`.": "Follow the steps with `peers.json` in\n   NomadQuorumLost, and include all servers.",
    "`outrider recovery-plan --lost NAME` writes the file, and prints the following steps with your servers' IDs and"
    " folders.": "Follow these steps:",
    "until `outrider ok-to-stop NAME` says yes.": "until the region tolerates a failure again.",
    # How to silence.
    'Then run `outrider silence add --for 1h --cluster "$CLUSTER" --region "$REGION" -- "$INSTANCE"`.': (
        f"The alert leaves out a drained client. Otherwise {_PLANNED_SILENCE}"
    ),
    'run `outrider silence SERVER --cluster "$CLUSTER" --region "$REGION" --for 30m --with-risk`. Replace `SERVER` with'
    " that server's name. You are still paged if the quorum is lost. The command says whether you are still warned if"
    " another server fails.": _PLANNED_SILENCE,
    'run `outrider silence add --for 30m --cluster "$CLUSTER" --region "$REGION" -- "$INSTANCE"`. That command silences'
    " every warning about the server. If the region has three servers, add `--with-risk` to also silence the"
    " NomadQuorumAtRisk that this server causes.": _PLANNED_SILENCE,
}
"""Phrases of the runbooks, and their replacements, in the order in which they apply. A space also matches a line break."""


def for_mixin(page: str, alert: str, alerts: Collection[str]) -> str:
    """Return *page*, whose variables are not filled in yet. *alerts* are those that the mixin has."""
    for phrase, replacement in REWORDED.items():
        page = pattern_of(phrase).sub(replacement, page)
    page = _SILENCE.sub(lambda found: _silence(found[1], alert), page)
    page = _RELATED_ALERT.sub(lambda item: item[0] if item[1] in alerts else "", page)
    page = _EMPTY_RELATED_ALERTS.sub("", page)
    return re.sub(r" +$", "", page, flags=re.MULTILINE)


def _silence(subcommand: str, alert: str) -> str:
    """Return the end of a block with the command. Only the reader knows which labels the targets have."""
    start = f"amtool --alertmanager.url=\"$ALERTMANAGER\" {subcommand} -c 'in progress'"
    return f"{start} \\\n  alertname={alert} LABEL=VALUE\n```\n{_NAMED_BY_LABELS}"

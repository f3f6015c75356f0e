"""What the owner of a job says about its alerts, and what else is known of it: labels and texts as Prometheus' templates.

The exporter gives series of trouble the labels `team`, `severity` and `runbook` where a job's `meta` has them.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from alert_rules.dialect import CLUSTER, INSTANCE, REGION, Dialect
from telemetry.catalogue import conditions, exporter, verdicts, workload

SEES_NO_JOB = "starting|denied|unreachable|no leader|unreadable"
"""The reasons of `outrider_jobs_blind` with which an exporter has no current view of any job."""

SEEING = f'outrider_jobs_left_out unless on (cluster, region, instance) outrider_jobs_blind{{reason=~"{SEES_NO_JOB}"}}'
"""PromQL for the exporters that see jobs. One without `outrider_jobs_blind` drops the first series while it is blind."""

REASON = "{{ reason }}"
"""Stands in a description for the task that failed last and why, a sentence of its own; for nothing where none did."""

CAUSE = "{{ cause }}"
"""Stands for what broke in a group that does not serve; for `REASON` where the exporter does not say."""

UNSEEN = "{{ unseen }}"
"""Stands for a note that no exporter sees the region's jobs; for nothing while one does."""

UNPLACED = "{{ unplaced }}"
"""Stands for Nomad's reason why it cannot place allocations of the job; for nothing where it can."""

REVERTED = "{{ reverted }}"
"""Stands for the version to which Nomad reverted the job; for nothing where it did not."""

SIDECAR, SERVICE = "{{ sidecar }}", "{{ service }}"
"""Stand for the sidecars that do not run, and for the services whose checks fail, a sentence each."""

TASK_OPTION, SIDECAR_OPTION = "{{ task option }}", "{{ sidecar option }}"
"""Stand in a command for ` -task NAME` of the task that failed last, and of a dead sidecar; for nothing if there is none."""

BLINDNESS, REGION_BLINDNESS = "{{ blindness }}", "{{ region blindness }}"
"""Stand for why one exporter, or those of a region, cannot see, with the remedy."""

DENIED = "{{ denied }}"
"""Stands for the sources that an exporter's token may not read."""

VOLUMES = "{{ volumes }}"
"""Stands for the volumes that a CSI plugin took with it, a sentence of its own; for nothing where there are none."""

DRAINED = "{{ drained }}"
"""Stands for the allocations that are left on a draining client, a sentence of its own."""

RUN, RUN_LOGS = "{{ run }}", "{{ run logs }}"
"""Stand for the last failed run of a batch job, and for the command for its logs; a parent job has no logs."""

WAIT, WAIT_STATUS = "{{ wait }}", "{{ wait status }}"
"""Stand for the run of a batch job that has waited longest and what it waits for, and for the command for its status."""

STUCK = "{{ stuck }}"
"""Stands for a note that a deployment is paused or waits for a promotion; for nothing if neither is so."""

SECRETS = "{{ secrets }}"
"""Stands for a note that the job gets no secret from Vault; for nothing if it does."""

BLOCKED_JOBS, DOWN_CLIENTS = "{{ blocked jobs }}", "{{ down clients }}"
UNSYNCED_AGENTS, VERSIONS = "{{ unsynced agents }}", "{{ versions }}"
"""Stand for the first five things that an alert about a whole region counts, a sentence each."""

GONE_SERVERS, UNHEARD_SERVERS = "{{ gone servers }}", "{{ unheard servers }}"
"""Stand for the servers that do not answer, and for those that are down, have no leader or are unhealthy, a sentence each."""

SILENT_SERVERS = "{{ silent servers }}"
"""Stands for one sentence that lists the servers that do not answer `outrider serve`."""

FAILED_MEMBERS = "{{ failed members }}"
"""Stands for the servers that gossip has lately marked as failed, a sentence each."""

MEMBER_COUNTS = "{{ member counts }}"
"""Stands for the number of live members that each server sees, a sentence each, the lowest first."""

SLOWEST_FOLLOWER = "{{ slowest follower }}"
"""Stands for the follower that answers heartbeats most slowly: its name if an exporter runs, and otherwise its Raft ID."""

MARKED_CLIENTS, SECRETLESS_JOBS = "{{ marked clients }}", "{{ secretless jobs }}"
"""Stand for five running clients that Nomad has marked as down, and for five jobs without their secrets, a sentence each."""

_UNSCRAPED_SERVERS, _UNHEALTHY_SERVERS = "{{ unscraped servers }}", "{{ unhealthy servers }}"
_REGION = (CLUSTER, REGION)
_EXPORTER = (*_REGION, INSTANCE)
_JOB = (*_REGION, "namespace", "exported_job")
_GROUP = (*_JOB, "task_group")

_REMEDIES = {
    "starting": "Read the exporter's log. The exporter has not finished reading the jobs.",
    "denied": "Give the exporter a token that has the policy from generated/policy.hcl. The current token expired, was revoked or lacks permissions.",
    "unreachable": (
        "Check the exporter's server addresses, its TLS settings and the firewall. The exporter cannot reach any Nomad"
        " server."
    ),
    "no leader": "Check the Nomad servers. They report that the cluster has no leader.",
    "unreadable": "Read the exporter's log. The exporter cannot parse a response from Nomad.",
    "too many jobs": "Purge dead jobs with `nomad system gc`. The cluster has more jobs than the exporter can monitor.",
    "checks": (
        "Check the exporter's token. Also check that the Nomad servers can reach the clients. The exporter cannot read the"
        " results of Nomad's health checks."
    ),
    "consul": "Check Consul's address and token in outrider.yaml. The exporter cannot read Consul's health checks.",
}
"""For each `reason` of `outrider_jobs_blind`."""
_BLIND = (
    "".join(f'{{{{ if eq .Labels.reason "{reason}" }}}}{remedy} {{{{ end }}}}' for reason, remedy in _REMEDIES.items())
    + "Reason: {{ .Labels.reason }}. "
)
_ASK_CHECK = "Run `outrider check`, and read the exporter's log."
_BLIND_REASONS = (
    f"max by (reason) ({workload.BLIND.name}{{@}} or label_replace("
    f"{exporter.SOURCE_DENIED.name}{{@, source='workload'}} == 1, 'reason', 'denied', '', ''))"
)
_MEMBER = exporter.AUTOPILOT_MEMBER.name
_SLOWEST = (
    "topk(1, max by (peer_id) (rate(nomad_raft_replication_heartbeat_sum{@}[5m])"
    " / rate(nomad_raft_replication_heartbeat_count{@}[5m]) > 0))"
)
_ORDERED = ("topk(1,", "sort(")
"""Queries with these prefixes need no sorting: they return at most one series, or sort by value."""


@dataclass(frozen=True, slots=True)
class _Detail:
    """Sentences that Prometheus looks up when it writes a description.

    `@` in *query* stands for the matchers of the *shared* labels, with the alert's values. *said* is written for each
    series found, and *otherwise* where there is none. ALERTS.md shows *shown* in their place. The portable form
    cannot look anything up, and has *portable*.
    """

    query: str
    shared: tuple[str, ...]
    said: str
    shown: str
    otherwise: str = ""
    portable: str = ""

    def template(self, dialect: Dialect) -> str:
        """Return the template that asks a Prometheus with the labels of *dialect*."""
        names = dialect.grouping(self.shared)
        query = self.query.replace("@", ", ".join(f"{name}=%q" for name in names)).replace("{, ", "{")
        query = query.replace(f"by ({INSTANCE})", f"by ({dialect.label(INSTANCE)})")
        values = "".join(f" $labels.{name}" for name in names) * self.query.count("@")
        otherwise = f"{{{{ else }}}}{self.otherwise}" if self.otherwise else ""
        said = self.said.replace(".Labels.instance", f".Labels.{dialect.label(INSTANCE)}")
        return f'{{{{ range query (printf "{query}"{values}){self._sorting(said)} }}}}{said}{otherwise}{{{{ end }}}}'

    def _sorting(self, said: str) -> str:
        """Return the steps that sort the series by the labels in *said*; Prometheus returns them in no fixed order."""
        if self.query.startswith(_ORDERED):
            return ""
        labels = dict.fromkeys(re.findall(r"\.Labels\.(\w+)", said))
        # Each sort is stable, so the last one decides first.
        return "".join(f' | sortByLabel "{label}"' for label in reversed(labels))


_DETAILS = {
    # The verdict can come before Prometheus has tried each server again.
    GONE_SERVERS: _Detail(
        f"max by (server) ({exporter.SERVER_REACHABLE.name}{{@}} == 0 and on () {verdicts.QUORUM_LOST.name}{{@}} == 1)",
        _REGION,
        "Server {{ .Labels.server }} does not answer. ",
        "servers that do not answer",
        otherwise=_UNSCRAPED_SERVERS,
    ),
    _UNSCRAPED_SERVERS: _Detail(
        "outrider:server_up{@} == 0", _REGION, "Server {{ .Labels.instance }} does not answer. ", "servers"
    ),
    SILENT_SERVERS: _Detail(
        f"topk(1, timestamp({verdicts.SERVERS_SILENT.name}{{@}}))",
        _REGION,
        "{{ with .Labels.servers }}Unreachable servers: {{ . }}.{{ end }}",
        "servers that do not answer",
    ),
    UNHEARD_SERVERS: _Detail(
        "outrider:server_up{@} unless outrider:leader_heard{@}",
        _REGION,
        "Server {{ .Labels.instance }} {{ if .Value }}has no leader{{ else }}does not answer{{ end }}. ",
        "servers that do not answer, have no leader or are unhealthy",
        otherwise=_UNHEALTHY_SERVERS,
    ),
    _UNHEALTHY_SERVERS: _Detail(
        f"group by (member, state) ({_MEMBER}{{@, state!='healthy'}})",
        _REGION,
        'Server {{ .Labels.member }} {{ if eq .Labels.state "nonvoter" }}has no vote'
        '{{ else if eq .Labels.state "failed" }}is marked as failed in gossip{{ else }}is unhealthy{{ end }}. ',
        "servers",
    ),
    FAILED_MEMBERS: _Detail(
        f"group by (member) (last_over_time({_MEMBER}{{@, state='failed'}}[10m]))",
        _REGION,
        "Gossip marked server {{ .Labels.member }} as failed. ",
        "failed servers",
    ),
    MEMBER_COUNTS: _Detail(
        "sort(max by (instance) (last_over_time(nomad_memberlist_node_instances{@, node_state='alive'}[3m])))",
        _REGION,
        "Live members seen by {{ .Labels.instance }}: {{ .Value }}. ",
        "live members that each server sees",
    ),
    SLOWEST_FOLLOWER: _Detail(
        f"{_SLOWEST} * on (peer_id) group_left (member) topk by (peer_id) (1, {_MEMBER}{{@}}) or on () {_SLOWEST}",
        _REGION,
        "The slowest follower {{ with .Labels.member }}is {{ . }}{{ else }}has the Raft ID {{ .Labels.peer_id }}{{ end }}.",
        "slowest follower",
    ),
    MARKED_CLIENTS: _Detail(
        f"topk(5, group by (client) (max_over_time({verdicts.CLIENT_DOWN.name}{{@}}[5m]) == 1"
        " and on (node_id) nomad_client_allocations_running{@}))",
        _REGION,
        "Nomad marked client {{ .Labels.client }} as down. ",
        "up to five clients",
    ),
    SECRETLESS_JOBS: _Detail(
        f"topk(5, group by (namespace, exported_job) ({workload.WITHOUT_SECRETS.name}{{@}}))",
        _REGION,
        "Job {{ .Labels.exported_job }} in namespace {{ .Labels.namespace }} is affected. ",
        "up to five jobs",
    ),
    CAUSE: _Detail(
        # The newest: a restart of Prometheus leaves the cause of an earlier outage without a stale marker.
        f"topk(1, timestamp({workload.STATE_SECONDS.name}{{@}}))",
        _GROUP,
        "{{ .Labels.cause }}",
        "cause",
        otherwise=REASON,
    ),
    REASON: _Detail(
        f"topk(1, {workload.FAILURES.name}{{@}})",
        _GROUP,
        "Last failure of task {{ .Labels.task }}: {{ .Labels.reason }}.",
        "last failure",
    ),
    TASK_OPTION: _Detail(f"topk(1, {workload.FAILURES.name}{{@}})", _GROUP, " -task {{ .Labels.task }}", ""),
    SIDECAR_OPTION: _Detail(f"topk(1, {workload.SIDECARS_DOWN.name}{{@}})", _GROUP, " -task {{ .Labels.task }}", ""),
    UNSEEN: _Detail(
        f"absent({workload.LEFT_OUT.name}{{@}} unless ignoring (reason) {workload.BLIND.name}{{@, reason=~'{SEES_NO_JOB}'}})",
        _REGION,
        "No exporter can currently read the jobs of this region. The alert keeps firing until the group is serving"
        " again.",
        "note if no exporter sees the jobs",
    ),
    UNPLACED: _Detail(
        f"topk(1, {workload.UNPLACED.name}{{@}})",
        _JOB,
        "Nomad cannot place group {{ .Labels.task_group }}: {{ .Labels.reason }}.",
        "placement failure",
    ),
    REVERTED: _Detail(
        f"topk(1, {workload.DEPLOYMENT_SECONDS.name}{{@, reverted_to!=''}})",
        _JOB,
        "Nomad automatically reverted the job to version {{ .Labels.reverted_to }}.",
        "automatic revert",
    ),
    SIDECAR: _Detail(
        f"max by (task) ({workload.SIDECARS_DOWN.name}{{@}})",
        _GROUP,
        "Sidecar {{ .Labels.task }} is not running. ",
        "sidecars",
    ),
    SERVICE: _Detail(
        f"max by (service) ({workload.SERVICE_FAILING.name}{{@}})",
        _GROUP,
        "The health checks for service {{ .Labels.service }} are failing on every allocation. ",
        "services",
    ),
    BLINDNESS: _Detail(
        _BLIND_REASONS,
        _EXPORTER,
        _BLIND,
        "remedy and reason",
        otherwise="Check why the exporter is restarting.",
        portable=_ASK_CHECK,
    ),
    REGION_BLINDNESS: _Detail(
        _BLIND_REASONS,
        _REGION,
        _BLIND,
        "remedy and reason",
        otherwise="Check that the exporter is running and can reach Nomad. Also check that Prometheus scrapes the exporter.",
        portable=_ASK_CHECK,
    ),
    DENIED: _Detail(
        f"{exporter.SOURCE_DENIED.name}{{@}} == 1", _EXPORTER, "Denied source: {{ .Labels.source }}. ", "denied sources"
    ),
    RUN: _Detail(
        f"topk(1, {workload.RUNS_FAILED.name}{{@}})",
        _JOB,
        "Last failure: {{ .Labels.reason }} in group {{ .Labels.task_group }}.",
        "last failed run",
    ),
    RUN_LOGS: _Detail(
        f"topk(1, {workload.RUNS_FAILED.name}{{@}})",
        _JOB,
        "`nomad alloc logs -stderr -namespace {{ .Labels.namespace }} -job {{ .Labels.run }}` shows the logs of that run.",
        "command for its logs",
    ),
    WAIT: _Detail(
        f"topk(1, {workload.RUN_WAITING_SECONDS.name}{{@}})",
        _JOB,
        "Nomad has not started {{ .Labels.run }}{{ with .Labels.task_group }} (group {{ . }}){{ end }}: {{ .Labels.reason }}.",
        "waiting run",
    ),
    WAIT_STATUS: _Detail(
        f"topk(1, {workload.RUN_WAITING_SECONDS.name}{{@}})",
        _JOB,
        "`nomad job status -namespace {{ .Labels.namespace }} {{ .Labels.run }}` shows the details.",
        "command for its status",
    ),
    STUCK: _Detail(
        f"topk(1, {workload.DEPLOYMENT_SECONDS.name}{{@, status=~'paused|promotion'}})",
        _JOB,
        '{{ if eq .Labels.status "paused" }}The deployment is paused.{{ else }}The canaries are healthy and are'
        " waiting to be promoted.{{ end }}",
        "pause or promotion",
    ),
    SECRETS: _Detail(
        f"topk(1, {workload.WITHOUT_SECRETS.name}{{@}})",
        _JOB,
        "One of the job's tasks cannot get its secrets from Vault.",
        "Vault",
    ),
    BLOCKED_JOBS: _Detail(
        "topk(5, group by (namespace, exported_job) (nomad_nomad_job_summary_queued{@} > 0))",
        _REGION,
        "Job {{ .Labels.exported_job }} in namespace {{ .Labels.namespace }} is waiting for a suitable client. ",
        "up to five jobs",
    ),
    DOWN_CLIENTS: _Detail(
        "topk(5, outrider:client_target_down{@})",
        _REGION,
        "Client {{ .Labels.instance }} is down. ",
        "up to five clients",
    ),
    UNSYNCED_AGENTS: _Detail(
        # Five minutes are the longest window that the alert's setting `retries` allows.
        "topk(5, changes(nomad_client_consul_sync_failure{@}[5m]) > 0)",
        _REGION,
        "Agent {{ .Labels.instance }} is affected. ",
        "up to five agents",
    ),
    VERSIONS: _Detail(
        f"max by (server, version) ({exporter.SERVER_INFO.name}{{@}})",
        _REGION,
        "Server {{ .Labels.server }} runs {{ .Labels.version }}. ",
        "version of each server",
    ),
    DRAINED: _Detail(
        f"topk(1, {conditions.DRAIN_ALLOCATIONS.name}{{@, allocations!=''}})",
        (*_REGION, "client"),
        "The remaining allocations are {{ .Labels.allocations }}. `nomad node status {{ .Labels.node_id }}` shows"
        " their status.",
        "allocations",
    ),
    VOLUMES: _Detail(
        f"topk(1, {exporter.CSI_VOLUMES_UNSCHEDULABLE.name}{{@}})",
        (*_REGION, "plugin"),
        "Unusable volumes: {{ .Value }}. One of them is {{ .Labels.volume }} in namespace {{ .Labels.namespace }}.",
        "unusable volumes",
    ),
}
"""A detail that uses another one stands before it."""


def chosen_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return *labels* of a rule so that the word of the job's owner goes before them."""
    return {name: _owned(name, value) if name in workload.OWNER else value for name, value in labels.items()}


def chosen_runbook(address: str) -> str:
    """Return the address of the owner's page, or else *address*."""
    return _owned("runbook", address)


def with_details(text: str, dialect: Dialect) -> str:
    """Return *text* with `REASON` and the other details as the templates that ask for them."""
    for word, detail in _DETAILS.items():
        if word in text:
            text = text.replace(word, detail.template(dialect))
    return text


def without_details(text: str) -> str:
    """Return *text* for a ruler whose templates have no `query`."""
    for word, detail in _DETAILS.items():
        text = text.replace(word, detail.portable)
    return text


def with_named_details(text: str) -> str:
    """Return *text* with a few words in italics for each detail, as a manual shows it."""
    for word, detail in _DETAILS.items():
        text = text.replace(word, f"*({detail.shown})*" if detail.shown else " -task *task*")
    return text


def _owned(name: str, value: str) -> str:
    return f"{{{{ with $labels.{name} }}}}{{{{ . }}}}{{{{ else }}}}{value}{{{{ end }}}}"

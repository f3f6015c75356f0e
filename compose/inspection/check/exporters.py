"""Checks whether `outrider serve` runs and what it cannot see, using its metrics in Prometheus."""

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from alert_rules.queries.dialect import CLUSTER, EXPORTER_ROLE, INSTANCE, REGION
from alert_rules.queries.series import RELAY_STEP
from compose.inspection.check.check import Check, Seen, some
from compose.inspection.check.facts import Facts, PrometheusFacts, ScrapeTarget
from compose.inspection.check.targets import answering, from_build, of_clusters, takes, with_settings
from compose.settings.thresholds import thresholds_of
from telemetry.apis.certificate import Validity
from telemetry.apis.prometheus_api import Result
from telemetry.catalogue import conditions, exporter, outrider, verdicts, workload
from telemetry.catalogue.catalogue import metrics_of
from telemetry.catalogue.metric import Metric
from telemetry.cluster.figures import FIGURES
from telemetry.nomad.source import Source
from telemetry.shared.finding import Weight
from telemetry.watching.polling.check_readers import ROUND_SECONDS_MAX
from telemetry.watching.polling.state_file import StateWriter

_NAMES_SHOWN = 10

_OF_ITS_VIEW = (
    workload.BLIND,
    workload.HISTORY_FAILING,
    exporter.PEER_UNREACHABLE,
    workload.PARTIAL,
    workload.SKIPPED,
    exporter.CREDENTIAL_EXPIRATION_SECONDS,
    exporter.CREDENTIAL_LIFETIME_SECONDS,
    workload.NAMESPACE_SEEN,
    workload.SERVICES_UNWATCHED,
    workload.SERVICE_UNWATCHED,
    workload.CHECKS_ROUND_SECONDS,
)
_OF_ITS_RELEASE = (
    workload.LEFT_OUT,
    verdicts.ALERT_JUDGED,
    verdicts.ALERT_SETTING,
    verdicts.DELIVERY_FAILING,
    exporter.INFO,
)
_UNSAVED = f'{outrider.TASK_FAILURES_TOTAL.name}{{task="{StateWriter.task}"}}'
VIEW_QUERY = (
    f'{{__name__=~"{"|".join(metric.name for metric in (*_OF_ITS_VIEW, *_OF_ITS_RELEASE, exporter.SOURCE_DENIED))}"}}'
    f" or ({_UNSAVED} unless {_UNSAVED} == {_UNSAVED} offset 1m)"
)
"""Selects the metrics that show what each exporter can see, and any recent failures to save its state."""

_OF_JOBS = tuple(metric for metric in metrics_of("workload").values() if metric not in _OF_ITS_VIEW)
_OF_CHECKS = (workload.DOWN, workload.PAGED, workload.OUTAGE_SEEN, workload.SERVICE_FAILING)
_READ_FROM: dict[Source, tuple[Metric, ...]] = {
    Source.SELF: (
        outrider.SERVER_IS_LEADER,
        outrider.RAFT_TERM,
        outrider.RAFT_LAST_CONTACT_SECONDS,
        outrider.RAFT_LAST_INDEX,
        outrider.RAFT_COMMIT_INDEX,
        outrider.RAFT_APPLIED_INDEX,
        outrider.RAFT_LOG_ENTRIES,
        outrider.RAFT_VOTERS,
        outrider.RAFT_VOTERS_HEALTHY,
        exporter.MEMBERS,
        exporter.BOOTSTRAP_EXPECT,
        exporter.SERVER_INFO,
    ),
    Source.AUTOPILOT: (exporter.AUTOPILOT_HEALTHY, exporter.AUTOPILOT_FAILURE_TOLERANCE, exporter.AUTOPILOT_MEMBER),
    Source.NODES: (outrider.NODES, outrider.NODES_DRAINING, conditions.DRIVER_UNHEALTHY, conditions.DRAIN_ALLOCATIONS),
    Source.JOBS: (exporter.JOBS,),
    Source.DEPLOYMENTS: (exporter.DEPLOYMENTS,),
    Source.EVALUATIONS: (exporter.EVALUATIONS,),
    Source.PLUGINS: (exporter.CSI_MISSING,),
    Source.VOLUMES: (exporter.CSI_VOLUMES_UNSCHEDULABLE,),
    Source.WORKLOAD: _OF_JOBS,
}

_BY_STATUS = {
    401: "Prometheus does not have the password of `serve`. Run `outrider build` with your usual options.",
    500: "Read the log of `serve`. It may be unable to read its password file.",
}
_LOG = "read the log of `serve`"
_CONSUL = "correct the address and token under `consul_checks` in outrider.yaml, then send `serve` SIGHUP"
_TOKEN = "give `serve` a valid token with the policy from generated/policy.hcl; it rereads its token file"  # noqa: S105
_BLIND_REMEDIES = {
    "starting": f"check again in a minute; if nothing changes, {_LOG}",
    "denied": _TOKEN,
    "unreachable": "start the Nomad servers, or correct their addresses and the TLS settings in outrider.yaml",
    "no leader": "read the runbook: `outrider runbook NomadNoLeader`",
    "unreadable": "read the log of `serve` to see which Nomad response it could not parse",
    "clock": "synchronize the clocks of the Nomad servers; the problem ends when their time has caught up",
    "checks": f"make sure that the Nomad servers can reach the clients, and {_LOG}",
    "consul": _CONSUL,
}
_BLIND_TO_CHECKS = {"checks": "Nomad's checks", "consul": "Consul's checks"}
_UNWATCHED = {
    "no consul": (
        "no Consul that lists them is configured or found",
        "add `consul_checks` to outrider.yaml, then send `serve` SIGHUP",
    ),
    "unreadable": ("it cannot read the check results", f"{_LOG}; for services in Consul, {_CONSUL}"),
}


@dataclass(frozen=True, slots=True)
class Gap:
    """Something that an exporter does not see. Its *metrics* are missing if *is_total*, and incomplete otherwise."""

    weight: Weight
    text: str
    remedy: str
    metrics: tuple[Metric, ...]
    is_total: bool = False
    why: str = ""


@dataclass(frozen=True, slots=True)
class Watched:
    """One exporter as seen by one Prometheus. *samples* is the result of `VIEW_QUERY`."""

    place: str
    target: ScrapeTarget
    samples: tuple[Result, ...]
    renewal: Mapping[str, float]

    def of(self, metric: Metric) -> list[Result]:
        """Return the series of *metric* that are not 0."""
        return [each for each in self.all_of(metric) if each.last]

    def all_of(self, metric: Metric) -> list[Result]:
        """Return the series of *metric*."""
        return [each for each in self.samples if each.labels.get("__name__") == metric.name]

    def gaps(self) -> list[Gap]:
        """Return all gaps in the exporter's view."""
        looks = (_blindness, _namespaces, _skipped, _services, _round, _credentials, _state, _peers, _history)
        return [gap for look in looks for gap in look(self)]


def exporters_of(prometheus: PrometheusFacts, facts: Facts, region: str = "") -> list[Watched]:
    """Return the exporter targets, limited to *region* if given. A target without a region label matches any region."""
    cluster, _, name = region.rpartition("/")
    wanted = {facts.dialect.label(label): value for label, value in ((CLUSTER, cluster), (REGION, name)) if value}
    identity = facts.dialect.grouping((CLUSTER, REGION, INSTANCE))
    return [
        Watched(
            f"instance {target.labels.get(facts.dialect.label(INSTANCE), '')} ({target.url or target.pool})",
            target,
            tuple(
                each
                for each in prometheus.exporter_views
                if all(each.labels.get(label) == target.labels.get(label) for label in identity)
            ),
            facts.renewal,
        )
        for target in of_clusters(prometheus.targets, facts.clusters, facts.dialect)
        if takes(facts.dialect, EXPORTER_ROLE, target)
        and all(target.labels.get(label, value) == value for label, value in wanted.items())
    ]


def _label(series: Result, name: str) -> str:
    """Return the exporter's own label *name*. Prometheus renames it if the target has one too."""
    return series.labels.get(f"exported_{name}") or series.labels.get(name, "")


def _blindness(watched: Watched) -> Iterator[Gap]:
    denied = {_label(each, "source") for each in watched.of(exporter.SOURCE_DENIED)}
    sources = [source for source in Source if source.value in denied]
    if denied:
        rules = ", ".join(dict.fromkeys(source.policy for source in sources))
        metrics = tuple(metric for source in sources for metric in _READ_FROM.get(source, ()))
        metrics += tuple(each.alert.series for each in FIGURES if each.source in sources and each.alert.series)
        text = f"is not allowed to read this Nomad data: {', '.join(sorted(denied))}"
        yield Gap(Weight.ERROR, text, f"{_TOKEN}; the policy must contain {rules}", metrics, is_total=True)
    for reason in sorted(_label(each, "reason") for each in watched.of(workload.BLIND)):
        remedy = _BLIND_REMEDIES.get(reason, _LOG)
        if reason in _BLIND_TO_CHECKS:
            yield Gap(Weight.ERROR, f"cannot read {_BLIND_TO_CHECKS[reason]}", remedy, _OF_CHECKS)
        elif reason != "denied" or Source.WORKLOAD not in sources:
            # If some namespaces are up to date, the exporter misses only some jobs.
            is_total = not watched.of(workload.NAMESPACE_SEEN)
            text = f"cannot see {'the' if is_total else 'all'} jobs ({reason})"
            yield Gap(Weight.ERROR, text, remedy, _OF_JOBS, is_total=is_total)


def _namespaces(watched: Watched) -> Iterator[Gap]:
    if watched.of(workload.PARTIAL):
        names = sorted(_label(each, "namespace") for each in watched.of(workload.NAMESPACE_SEEN))
        yield Gap(
            Weight.WARNING,
            f"watches only some namespaces: {some(names, _NAMES_SHOWN) or 'none at the moment'}",
            f"add the rule {Source.WORKLOAD.policy} to the ACL policy of the token that `serve` uses",
            _OF_JOBS,
            why="A job gets no alerts if `serve` does not watch its namespace.",
        )


def _skipped(watched: Watched) -> Iterator[Gap]:
    for each in watched.of(workload.SKIPPED):
        if _label(each, "reason") == "skipped":  # `_round` reports the reason "behind".
            text = f"skips {each.last:g} of the jobs in namespace {_label(each, 'namespace')}. {_label(each, 'cause')}"
            remedy = "change or purge these jobs; see the runbook of OutriderJobsSkipped"
            yield Gap(Weight.WARNING, text, remedy, _OF_JOBS, why="A skipped job gets no alerts.")
        elif _label(each, "reason") == "catalog":
            text = f"cannot read the services of {each.last:g} of the jobs in namespace {_label(each, 'namespace')}"
            why = "A service that is missing from Nomad's catalog is not reported."
            yield Gap(Weight.WARNING, text, "the log of `serve` has the error", _OF_JOBS, why=why)


def _credentials(watched: Watched) -> Iterator[Gap]:
    lifetimes = {_label(each, "credential"): each.last for each in watched.of(exporter.CREDENTIAL_LIFETIME_SECONDS)}
    for each in watched.all_of(exporter.CREDENTIAL_EXPIRATION_SECONDS):
        name = _label(each, "credential")
        if (validity := Validity(each.last, lifetimes.get(name, math.inf))).is_due(**watched.renewal):
            remedy = "renew it; see `outrider runbook OutriderCredentialExpiring`"
            why = f"Without a valid {name}, `serve` cannot see the jobs."
            yield Gap(Weight.WARNING, f"has a {name} that {validity.text}", remedy, (), why=why)


def _services(watched: Watched) -> Iterator[Gap]:
    for counted in watched.of(workload.SERVICES_UNWATCHED):
        reason = _label(counted, "reason")
        cause, remedy = _UNWATCHED.get(reason, (reason, _LOG))
        names = sorted(
            f"{_label(each, 'service')} (job {_label(each, 'job')}, group {_label(each, 'task_group')}, "
            f"namespace {_label(each, 'namespace')})"
            for each in watched.of(workload.SERVICE_UNWATCHED)
            if _label(each, "reason") == reason
        )[:_NAMES_SHOWN]
        count = int(counted.last)
        more = f" and {count - len(names)} more (see {workload.SERVICE_UNWATCHED.name})" * (count > len(names))
        yield Gap(
            Weight.WARNING,
            f"does not watch the checks of {count} service{'s' * (count != 1)}, because {cause}."
            f" Affected services: {', '.join(names)}{more}",
            remedy,
            _OF_CHECKS,
            why="You are not paged when the check of an unwatched service fails. You are still paged if the service's"
            " tasks stop.",
        )


def _round(watched: Watched) -> Iterator[Gap]:
    for each in watched.of(workload.CHECKS_ROUND_SECONDS):
        if each.last > ROUND_SECONDS_MAX:
            yield Gap(
                Weight.WARNING,
                f"reads each task group's service checks only once every {round(each.last, 1):g} s",
                "remove the `-checks-per-second` flag of `serve`, or give `serve` more CPU",
                _OF_CHECKS,
                why=f"If `serve` reads service checks less often than every {ROUND_SECONDS_MAX:g} s, a failing"
                " check may take more than 60 s to page you.",
            )


def _state(watched: Watched) -> Iterator[Gap]:
    if watched.of(outrider.TASK_FAILURES_TOTAL):
        yield Gap(
            Weight.WARNING,
            "cannot write its state file",
            "make the state directory writable, or choose another directory with `-state-dir`. The log of `serve`"
            " shows the path of the state file",
            (),
            why="If `serve` restarts without its state file, a failing service check may send a warning instead"
            " of a page. The restarted process may also fail to report clients that are down.",
        )


def _peers(watched: Watched) -> Iterator[Gap]:
    for each in watched.of(exporter.PEER_UNREACHABLE):
        yield Gap(
            Weight.WARNING,
            f"cannot reach its peer at {_label(each, 'peer')}",
            "start that peer, and open its port to the other `serve`",
            (),
            why="Two `serve` processes that cannot compare their alerts may page twice for one outage.",
        )


def _history(watched: Watched) -> Iterator[Gap]:
    for reason in sorted(_label(each, "reason") for each in watched.of(workload.HISTORY_FAILING)):
        yield Gap(
            Weight.WARNING,
            f"cannot record every job failure for `outrider why` (reason: {reason})",
            "read the runbook: `outrider runbook OutriderHistoryFailing`",
            (),
            why="Once Nomad has garbage-collected a job's allocations, `outrider why` may be unable to explain why"
            " the job failed.",
        )


def _runs(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    for region in facts.regions_with_exporter:
        if not exporters_of(prometheus, facts, region):
            yield Seen(
                Weight.ERROR,
                prometheus.url,
                f"outrider.yaml lists `serve` for region {region}, but Prometheus has no target with"
                f' role="{EXPORTER_ROLE}" in that region',
                remedy=f"add the scrape job of `serve` {from_build(facts)}",
            )
    for each in exporters_of(prometheus, facts):
        if each.target.health == "down":
            error = each.target.error
            remedy = next((text for status, text in _BY_STATUS.items() if f"HTTP status {status}" in error), "")
            yield Seen(Weight.ERROR, f"{prometheus.url}, {each.place}", f"the target is down: {error}", remedy=remedy)


def _sees(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    exporters = exporters_of(prometheus, facts)
    if exporters and prometheus.exporter_views_error:
        seen = f"the query for the status of `serve` failed: {prometheus.exporter_views_error}"
        yield Seen(Weight.ERROR, prometheus.url, seen, remedy="Allow queries to /api/v1/query, and check again.")
    for each in exporters:
        for gap in each.gaps():
            yield Seen(gap.weight, f"{prometheus.url}, {each.place}", f"`serve` {gap.text}", gap.why, gap.remedy)


def _release(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    has_relay_rules = any(rule.name.startswith(RELAY_STEP) for rule in prometheus.rules)
    for each in exporters_of(prometheus, facts):
        place = f"{prometheus.url}, {each.place}"
        if has_relay_rules:
            yield Seen(
                Weight.ERROR,
                place,
                "the loaded rules were built for the relay, which has been removed",
                why="They cannot read the alerts of this `outrider serve`. So they warn, and never resolve their open alerts.",
                remedy='Follow "From the relay" in docs/operate/upgrade.md.',
            )
        for other in {_label(info, "version") for info in each.of(exporter.INFO)} - {facts.version, ""}:
            seen = f"`outrider serve` has version {other}, but this command has version {facts.version}"
            yield Seen(Weight.WARNING, place, seen, why="Rules that this version builds may not fit that `serve`.")


def _thresholds(prometheus: PrometheusFacts, facts: Facts) -> Iterator[Seen]:
    assert facts.settings is not None
    wanted = thresholds_of(facts.settings).chosen
    for each in exporters_of(prometheus, facts):
        used = {(_label(one, "alert"), _label(one, "setting")): one.last for one in each.all_of(verdicts.ALERT_SETTING)}
        names = sorted({f"rules.{alert}.{setting}" for (alert, setting), _ in used.items() ^ wanted.items()})
        if names and each.of(verdicts.ALERT_JUDGED):
            seen = f"`serve` does not use these values of outrider.yaml: {some(names)}"
            yield Seen(Weight.ERROR, f"{prometheus.url}, {each.place}", seen)


EXPORTER_CHECKS = (
    Check(
        name="exporter",
        what="Each `serve` must be running, and Prometheus must scrape it.",
        why="Most job alerts cannot fire without the metrics of `serve`.",
        remedy="Start `outrider serve`. If it is already running, correct its address in"
        " the `serve` section of outrider.yaml.",
        subjects=answering,
        look=_runs,
    ),
    Check(
        name="exporter-sees",
        what="Each `serve` must have full read access to Nomad. It should watch all namespaces and all"
        " service checks. It should read each task group's checks at least once every"
        f" {ROUND_SECONDS_MAX:g} s.",
        why="Alerts cannot fire for jobs, service checks or nodes that `serve` cannot read.",
        remedy="Correct the token of `serve`, `consul_checks` in outrider.yaml, or the `-checks-per-second` flag."
        " The output of `outrider check` says which one to change.",
        subjects=answering,
        look=_sees,
    ),
    Check(
        name="exporter-release",
        what="`outrider serve` and the loaded rules must be of the same release.",
        why="The rules watch `outrider serve`, and stand in for it. With another release, they can misjudge it.",
        remedy="Upgrade and restart `outrider serve`, and apply the settings.",
        subjects=answering,
        look=_release,
    ),
    Check(
        name="exporter-settings",
        what="Each `serve` must use the values under `rules` in outrider.yaml.",
        why="`serve` applies `for` and the thresholds of the alerts that it decides.",
        remedy="Send `outrider serve` SIGHUP to reload it.",
        subjects=with_settings,
        look=_thresholds,
    ),
)

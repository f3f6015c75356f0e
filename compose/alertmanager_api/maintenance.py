"""Plans maintenance silences: which alerts they match, and which alerts still notify.

Pure. A silence never covers the loss of the quorum or of the leader, because these show that the maintenance has gone
wrong. Each silence names our alerts, because other programs may use the same Alertmanager.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from difflib import get_close_matches

from alert_rules.alerts import enabled_specs, monitoring
from alert_rules.choices.settings import RuleSettings
from alert_rules.queries.dialect import CAUSED_BY
from alert_rules.queries.matchers import alternatives, quoted
from compose.alertmanager_api.api import Matcher
from compose.alertmanager_api.job_patterns import is_pattern, job_regex
from compose.settings.file import Settings
from telemetry.alerting.alerts import OUTAGE
from telemetry.scrape.description import AgentRole, Region, Target
from telemetry.shared.agent_names import AgentNames, can_mean

AT_RISK = "NomadQuorumAtRisk"
_CLIENT_ALERTS = ("NomadManyClientsDown",)
STRANDED = (
    "A job that has no other client to run on still pages with NomadJobDown. `outrider ok-to-stop` names such jobs, and"
    " `outrider silence --job` silences them."
)


class MaintenanceError(ValueError):
    """The silence is not possible; one sentence with the value and the remedy."""


class NotListedError(MaintenanceError):
    """The settings list no server or client with this name. *is_near* is true if they list a similar name."""

    def __init__(self, sentence: str, *, is_near: bool) -> None:
        super().__init__(sentence)
        self.is_near = is_near


@dataclass(frozen=True, slots=True)
class Plan:
    """The silences to add, each with its subject and its matchers, and notes for the operator."""

    silences: tuple[tuple[str, tuple[Matcher, ...]], ...]
    notes: tuple[str, ...]


_AGENTS = (AgentRole.SERVER, AgentRole.CLIENT)
_ONLY_OF_ALERTS = ("alertname", "severity")
"""Labels that only alerts have. They are left out of a selector for targets."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Where:
    """Chooses a region and cluster if several have the same name; None means any."""

    region: str | None = None
    cluster: str | None = None


def plan_agent(settings: Settings, name: str, where: Where, *, with_risk: bool) -> Plan:
    """Return the silence for one server or client. *where* chooses between agents with the same name.

    An operator's Prometheus may label the agent by address, so the silence matches both name and address. Raises
    NotListedError for an unknown name. Raises MaintenanceError for an ambiguous name, and for *with_risk* if nothing
    would be at risk.
    """
    found, role, target = _find(settings, name, where)
    name = target.name
    instance = Matcher(
        _label(settings.rules, "instance"), alternatives(dict.fromkeys((name, target.address))), is_regex=True
    )
    silences = [(_in_cluster(name, settings, found), (instance, *_of_region(settings, found), _ours(settings.rules)))]
    if role is AgentRole.CLIENT:
        if with_risk:
            raise MaintenanceError(f"{name} is a client, so it does not affect the quorum: leave --with-risk out")
        return Plan(tuple(silences), (*_reach(settings.rules), STRANDED, still_come(_CLIENT_ALERTS)))
    risk = risk_of(found, name, with_risk=with_risk)
    stranded = STRANDED if any(each.address == target.address for each in found.clients) else ""
    if with_risk:
        # The empty value matches the alerts without the label: those of the fall-back.
        caused = Matcher(CAUSED_BY, f"{alternatives([name])}|", is_regex=True)
        matchers = (Matcher("alertname", AT_RISK), caused, *_of_region(settings, found))
        silences.append((f"the risk to the quorum of {found.name}", matchers))
        risk = _silenced_risk(settings.rules, found, name)
    return Plan(tuple(silences), (*_reach(settings.rules), *filter(None, (risk, stranded, still_come(OUTAGE)))))


def _silenced_risk(rules: RuleSettings, region: Region, name: str) -> str:
    """Return what `--with-risk` covers. Only a warning that `serve` posts says which server is to blame."""
    if not rules.has_serve:
        return (
            f"{AT_RISK} of region {region.name} is silenced too, whichever server is down, because Prometheus does not"
            f" label it with the server. Run `outrider ok-to-stop` before you stop {name}. A lost quorum still pages."
        )
    return (
        f"{AT_RISK} of region {region.name} is silenced too, unless it names another server than {name}. While `serve`"
        " is down, Prometheus sends this warning, and it is silenced for every server. A lost quorum still pages."
    )


def plan_unlisted(settings: Settings, name: str, where: Where) -> Plan:
    """Return the silence for an agent that Prometheus discovers. *name* is its `instance` label."""
    regions = _regions(settings, where)
    if len({region.cluster for region in regions}) > 1:
        raise MaintenanceError(f"{name!r} may be in the clusters {_clusters(regions)}; say which with --cluster")
    # The matchers that all possible regions share.
    places = [set(_of_region(settings, region)) for region in regions]
    place = (matcher for matcher in _of_region(settings, regions[0]) if all(matcher in each for each in places))
    notes = (
        *_reach(settings.rules),
        f"{name} is not in the settings. If it is a server, {AT_RISK} may still arrive while it is down.",
        STRANDED,
        still_come(OUTAGE),
    )
    instance = Matcher(_label(settings.rules, "instance"), name)
    return Plan(((_in_cluster(name, settings, regions[0]), (instance, *place, _ours(settings.rules))),), notes)


def plan_job(settings: Settings, namespace: str, job: str, where: Where) -> Plan:
    """Return the silences for a job or a pattern of jobs, and for the outages that it causes in the jobs that depend on it."""
    regions = _regions(settings, where)
    if len({region.cluster for region in regions}) > 1:
        raise MaintenanceError(f"{job!r} may be in the clusters {_clusters(regions)}; say which with --cluster")
    if len(regions) > 1:
        names = ", ".join(region.name for region in regions)
        raise MaintenanceError(f"{job!r} may be in the regions {names}; say which with --region")
    [region] = regions
    ours = (*_of_region(settings, region), _ours(settings.rules))
    name = f"{namespace}/{job}"
    own, caused = Matcher("exported_job", job), Matcher(CAUSED_BY, name)
    regex = job_regex(job) if is_pattern(job) else alternatives([job])
    if is_pattern(job):
        own = Matcher("exported_job", regex, is_regex=True)
        caused = Matcher(CAUSED_BY, f"{alternatives([namespace])}/{regex}", is_regex=True)
    notes = ["The jobs that depend on it still page if its client is lost or drained."]
    silences = (
        (
            _in_cluster(f"{'jobs' if is_pattern(job) else 'job'} {name}", settings, region),
            (Matcher("namespace", namespace), own, *ours),
        ),
        (f"the outages that {name} causes", (caused, *ours)),
    )
    return Plan(silences, (*_reach(settings.rules), *notes))


def selector_of(matchers: tuple[Matcher, ...], metric: str = "up") -> str:
    """Return the PromQL selector of the series of *metric* that *matchers* match."""
    labels = (
        f'{each.name}{"=~" if each.is_regex else "="}"{quoted(each.value)}"'
        for each in matchers
        if each.name not in _ONLY_OF_ALERTS
    )
    return f"{metric}{{{','.join(labels)}}}"


def plan_region(settings: Settings, region: str, cluster: str | None = None) -> Plan:
    """Return the silence of a whole region's warnings.

    Critical alerts still arrive, because maintenance that goes wrong must page somebody.
    """
    matching = _regions(settings, Where(region=region, cluster=cluster))
    if len(matching) > 1:
        raise MaintenanceError(f"region {region!r} is in the clusters {_clusters(matching)}; say which with --cluster")
    [found] = matching
    if not _label(settings.rules, "region") and len(settings.description.regions) > 1:
        raise MaintenanceError(
            "the alerts have no region label, so one region cannot be silenced: silence each agent instead"
        )
    matchers = (
        *_of_region(settings, found),
        Matcher("severity", "critical", is_equal=False),
        # Maintenance of a region must not hide a failing Prometheus or Alertmanager.
        _ours(settings.rules, but=monitoring.NAMES),
    )
    subject = _in_cluster(f"region {found.name}", settings, found)
    return Plan(((subject, matchers),), (*_reach(settings.rules), "Critical alerts still arrive."))


def _in_cluster(subject: str, settings: Settings, region: Region) -> str:
    return f"{subject} of cluster {region.cluster}" if len(settings.description.clusters) > 1 else subject


def _find(settings: Settings, name: str, where: Where) -> tuple[Region, AgentRole, Target]:
    """Return the agent that *name* means, with its region and role."""
    regions = _regions(settings, where)
    agents = [(region, role, target) for region in regions for role in _AGENTS for target in region.scraped(role)]
    found = [(region, role, target) for region, role, target in agents if name == target.name]
    if not found:
        found = [
            (region, role, target)
            for region, role, target in agents
            if can_mean(name, AgentNames((target.name, target.address)))
        ]
    if not found:
        known = [target.name for each in regions for role in _AGENTS for target in each.scraped(role)]
        near = get_close_matches(name, known, n=1)
        hint = f"did you mean {near[0]}? " if near else ""
        listed = f"the known ones are {', '.join(known)}" if known else "the settings list none"
        raise NotListedError(f"there is no server or client {name!r}; {hint}{listed}", is_near=bool(near))
    if len(found) > 1:
        places = [each for each, *_ in found]
        if len({each.cluster for each in places}) > 1:
            raise MaintenanceError(f"{name!r} is in the clusters {_clusters(places)}; say which with --cluster")
        if len({each.name for each in places}) == 1:
            raise MaintenanceError(f"{name!r} can mean {', '.join(target.name for *_, target in found)}; give one name")
        names = ", ".join(each.name for each in places)
        raise MaintenanceError(f"{name!r} is in the regions {names}; say which with --region")
    return found[0]


def _regions(settings: Settings, where: Where) -> list[Region]:
    """Return the regions that *where* allows; raises MaintenanceError for an unknown one."""
    description = settings.description
    if where.cluster is not None and where.cluster not in description.clusters:
        raise MaintenanceError(
            f"there is no cluster {where.cluster!r}; the known ones are {', '.join(description.clusters)}"
        )
    of_cluster = [
        region for region in description.regions if where.cluster in {None, region.cluster or description.cluster}
    ]
    found = [region for region in of_cluster if where.region in {None, region.name}]
    if not found:
        names = dict.fromkeys(region.name for region in of_cluster)
        raise MaintenanceError(f"there is no region {where.region!r}; the known ones are {', '.join(names)}")
    return found


def _clusters(regions: list[Region]) -> str:
    return ", ".join(dict.fromkeys(region.cluster for region in regions))


def risk_of(region: Region, name: str, *, with_risk: bool) -> str:
    """Return the risk to *region* of losing one server; empty if there is none.

    Raises MaintenanceError if *with_risk* is set but has no alert to silence.
    """
    left, quorum = region.expected_servers - 1, region.quorum
    if left < quorum:
        if with_risk:
            raise MaintenanceError(
                f"without {name}, region {region.name} has no quorum (it needs {quorum}, and has {left} left), and "
                "NomadQuorumLost is never silenced: leave --with-risk out"
            )
        return (
            f"Without {name}, region {region.name} has no quorum (it needs {quorum}, and has {left} left): Nomad cannot schedule "
            "work, and NomadQuorumLost will page."
        )
    if left > quorum:
        if with_risk:
            raise MaintenanceError(
                f"without {name}, region {region.name} has {left} servers and needs {quorum}, so the quorum is not at "
                "risk: leave --with-risk out, because it would hide the loss of another server"
            )
        return ""
    if with_risk:
        return f"{AT_RISK} is silenced too while only {name} is to blame. A lost quorum still pages."
    return (
        f"{AT_RISK} still arrives while {name} is down: one more loss would stop all writes. Add --with-risk to silence "
        "this warning too."
    )


def still_come(alerts: tuple[str, ...]) -> str:
    """Return the note that a silence does not cover *alerts*."""
    return f"Never silenced: {', '.join(alerts)}."


def _reach(rules: RuleSettings) -> Iterator[str]:
    """Yield a note if the alerts have no cluster label, because the silence then covers other clusters too."""
    if not _label(rules, "cluster"):
        yield (
            "The alerts have no cluster label, so the same alerts of other clusters are silenced too. To avoid that, name "
            "the label under `labels`, or add one to the targets."
        )


def _of_region(settings: Settings, region: Region) -> tuple[Matcher, ...]:
    """Return the matchers of the alerts about *region*, by the labels that they have."""
    labels = {
        _label(settings.rules, "cluster"): region.cluster or settings.cluster,
        _label(settings.rules, "region"): region.name,
    }
    return tuple(Matcher(name, value) for name, value in labels.items() if name)


def silenceable_alerts(rules: RuleSettings) -> set[str]:
    """Return the names of the enabled alerts that a planned silence may cover."""
    return {spec.alert for spec in enabled_specs(rules)}.difference(OUTAGE)


def _ours(rules: RuleSettings, but: frozenset[str] = frozenset()) -> Matcher:
    """Return the matcher of our alerts that may be silenced, without those in *but*."""
    names = sorted(silenceable_alerts(rules) - but)
    return Matcher("alertname", alternatives(names), is_regex=True)


def _label(rules: RuleSettings, name: str) -> str:
    return rules.label_names.get(name, name)

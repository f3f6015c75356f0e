"""Checks of the installation itself: its job, its certificate, and the delivery of notifications."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from alert_rules.choices.settings import WATCHDOG, Severity
from compose.inspection.check.check import Check, Seen
from compose.inspection.check.facts import Facts, JobFacts
from telemetry.scrape.duration import format_duration
from telemetry.shared.address import join_host_port
from telemetry.shared.finding import Weight

NO_SWITCH = "no dead man's switch gets the alert Watchdog, so nobody is notified if the monitoring stops"


def lacks_switch(facts: Facts) -> bool:
    """Return whether the loaded routes send our Watchdog to nobody."""
    routings = [each.routing for each in facts.alertmanagers if each.routing]
    beats = [{**labels, "alertname": WATCHDOG, "severity": Severity.NONE.value} for labels in facts.pages]
    return bool(routings and beats) and not any(each.notified(beat) for each in routings for beat in beats)


def open_serve(facts: Facts) -> Iterator[str]:
    """Yield the step that protects `serve`, if it shows to anybody what Nomad's ACLs hide."""
    if facts.is_serve_open and any(each.has_acl for each in facts.agents):
        step = (
            "Run `outrider deploy --login`"
            if facts.job
            else "Save a password in a file, and write its path in serve.password_file. Then run your `outrider build`"
            " command, install its systemd unit, and restart `serve`"
        )
        yield f"Nomad has ACLs, but /metrics and /state of `outrider serve` show jobs and causes to anybody. {step}"


def without_stopped_copy(facts: Facts) -> Facts:
    """Leave out the dead programs of a stopped copy if the other copy pages. One finding reports that copy."""
    if facts.job is None or not _other_pages(facts.job, facts):
        return facts
    deploy = facts.job.deploy
    hosts = [host for host, client in deploy.clients_by_address.items() if client in facts.job.missing]
    stopped = {join_host_port(host, each.port) for host in hosts for each in deploy.programs}
    return replace(
        facts,
        prometheus=tuple(
            replace(
                one,
                targets=tuple(each for each in one.targets if each.address not in stopped),
                exporter_views=tuple(each for each in one.exporter_views if each.labels.get("peer") not in stopped),
            )
            for one in facts.prometheus
            if urlsplit(one.url).netloc not in stopped
        ),
        alertmanagers=tuple(each for each in facts.alertmanagers if urlsplit(each.url).netloc not in stopped),
    )


def _other_pages(job: JobFacts, facts: Facts) -> bool:
    """Return whether a copy runs whose Prometheus and Alertmanager answer."""
    return bool(
        {host for host, client in job.deploy.clients_by_address.items() if client not in job.missing}
        & {urlsplit(each.url).hostname for each in facts.prometheus if not each.error}
        & {urlsplit(each.url).hostname for each in facts.alertmanagers if not each.error}
    )


def _job(facts: Facts) -> Sequence[JobFacts]:
    return [facts.job] if facts.job else []


def _copies(job: JobFacts, facts: Facts) -> Iterator[Seen]:
    if job.error:
        yield Seen(Weight.WARNING, "job outrider", f"the job cannot be read: {job.error}")
    for client, node in job.missing.items():
        seen, remedy = f"the monitoring does not run on client {client}", ""
        if node is None or node.Status != "ready":
            option = "--second-client" if client == job.deploy.second_client else "--client"
            seen, remedy = (
                f"{seen}, which is down",
                f"Start the client. If another client can run the job, move it with `outrider deploy {option}`.",
            )
        elif not node.takes_work:
            seen, remedy = f"{seen}, which is drained", f"Run `nomad node drain -disable {node.ID[:8]}`."
        if _other_pages(job, facts):
            why = "If the other copy stops too, nobody is paged."
            yield Seen(Weight.WARNING, "job outrider", f"{seen}; the other copy pages", why, remedy)
        else:
            yield Seen(Weight.ERROR, "job outrider", seen, remedy=remedy)
    yield from (Seen(Weight.ERROR, each.url, each.error) for each in facts.alertmanagers if each.error)


def _switch(job: JobFacts, facts: Facts) -> Iterator[Seen]:
    if job.copies == 1 and lacks_switch(facts):
        yield Seen(Weight.WARNING, "job outrider", NO_SWITCH)


def _gossip(job: JobFacts, _: Facts) -> Iterator[Seen]:
    if job.deploy.addresses and job.deploy.wants_gossip_tls is None:
        yield Seen(Weight.WARNING, "job outrider", f"port {job.deploy.gossip_port} of the Alertmanagers has no login")


def _size(job: JobFacts, facts: Facts) -> Iterator[Seen]:
    series = max((each.head_series or 0 for each in facts.prometheus), default=0)
    if series > job.deploy.series_max:
        seen = f"Prometheus holds {series} series, but has memory for {job.deploy.series_max}"
        yield Seen(Weight.WARNING, "job outrider", seen)


def _delivery(_: object, facts: Facts) -> Iterator[Seen]:
    answering = [each for each in facts.prometheus if not each.error]
    for kind, seconds in answering[0].undelivered.items() if answering else ():
        # The other Prometheus of a pair may have seen a later success.
        if all(kind in each.undelivered for each in answering):
            seen = f"the last notification by {kind} failed, about {format_duration(round(seconds))} ago"
            yield Seen(Weight.ERROR, "Alertmanager", seen)


def _certificate(path: str, facts: Facts) -> Iterator[Seen]:
    if (validity := facts.certificates[path]).is_due(**facts.renewal):
        weight = Weight.WARNING if validity.left > 0 else Weight.ERROR
        yield Seen(weight, path, f"the monitoring's own certificate {validity.text}")


INSTALLATION_CHECKS = (
    Check(
        name="monitoring-job",
        what="After `outrider deploy`, the job must run on each of its clients, and each Alertmanager must answer.",
        why="Without a running copy of the monitoring, nobody is paged.",
        remedy="See `nomad job status outrider`, then run `outrider deploy`.",
        subjects=_job,
        look=_copies,
    ),
    Check(
        name="monitoring-size",
        what="After `outrider deploy`, the series should fit in Prometheus's memory.",
        why="If Prometheus runs out of memory, no alert fires.",
        remedy="Raise `deploy.size` in outrider.yaml, then run `outrider deploy`.",
        subjects=_job,
        look=_size,
    ),
    Check(
        name="gossip-tls",
        what="The Alertmanagers of two copies should use mutual TLS, unless `deploy.gossip_tls` is `false`.",
        why="Anyone who can reach the port can silence all alerts.",
        remedy="Run `outrider deploy`.",
        subjects=_job,
        look=_gossip,
    ),
    Check(
        name="delivery",
        what="The last notification of each type, such as Slack, must have been delivered. This check looks back one day.",
        why="Alerts do not reach a receiver whose webhook or key was revoked.",
        remedy="Read the reason in Alertmanager's log, and correct the receiver. Then run `outrider alert test`.",
        subjects=lambda facts: facts.prometheus[:1],
        look=_delivery,
    ),
    Check(
        name="own-certificate",
        what="The certificates in `scrape.cert_file` and `deploy.cert_file` should not be due for renewal, by the"
        " thresholds of OutriderCredentialExpiring. This check skips a file that cannot be read on this machine.",
        why="With an expired certificate, the monitoring pages for a healthy cluster, or cannot page at all.",
        remedy="Renew the certificate.",
        subjects=lambda facts: tuple(facts.certificates),
        look=_certificate,
    ),
    Check(
        name="dead-mans-switch",
        what="A job with one copy should have a dead man's switch. Other installations without a switch get a note.",
        why="The monitoring cannot report the loss of its own client.",
        remedy="Run `outrider deploy --dead-mans-switch URL`.",
        subjects=_job,
        look=_switch,
    ),
)

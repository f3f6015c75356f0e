"""The work of `outrider serve`: an exporter and a discovery for each region, so that no region waits for another."""

import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from compose.serve.access.certificate import ServerCertificate
from compose.serve.access.last_verified import LastVerified
from compose.serve.access.local_key import LocalKey
from compose.serve.alertmanager.discovery import AlertmanagerDiscovery
from compose.serve.alertmanager.region import RegionDelivery
from compose.serve.alertmanager.statuses import Statuses
from compose.serve.answering.answers import Answers
from compose.serve.evidence.change_collector import ChangeCollector
from compose.serve.evidence.collector import SnapshotCollector
from compose.serve.evidence.log_reader import ServerLogCollector
from compose.serve.evidence.month import MonthReader
from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.evidence.unreachable import Reachability
from compose.serve.notify.heartbeat import FAILING_SECONDS, Heartbeat
from compose.serve.notify.region import RegionNotifications
from compose.serve.running.plan import ClusterLogin, Key, RegionPlan, ServePlan, discovery_of, token_from
from compose.serve.running.renames import KnownRegions
from compose.serve.storage.later_state import report_later_state
from compose.serve.storage.state import RegionFiles
from compose.serve.storage.writable import StateDisk
from compose.settings.file import Settings
from compose.settings.serve import HistorySettings
from compose.settings.yaml_reader import SettingsError
from telemetry.alerting.alerts import CLIENT_DOWN, JOB, NO_LEADER, QUORUM_LOST
from telemetry.alerting.records import Subject
from telemetry.history.job_history import JobHistory
from telemetry.history.store import HistoryStore
from telemetry.nomad.job_bodies import Allocation, Evaluation
from telemetry.scrape.description import ClusterDescription
from telemetry.scrape.discovery import ROUND_SECONDS, Discovery, RegionRole
from telemetry.scrape.lookup import HttpLookup
from telemetry.scrape.members import KnownTargets
from telemetry.shared.clock import Clock
from telemetry.shared.whole_files import NotWritten
from telemetry.watching.exporter import RegionExporter

log = logging.getLogger("outrider.serve")

_NOBODY_IS_NOTIFIED = "nobody is notified; start `outrider serve` with --notify URL"
_SERVERS_ARE_UNKNOWN = "the servers are unknown, so the loss of one notifies nobody; the log has the reason"


class Following:
    """Runs the rounds of one region's discovery in a thread, and saves the agents that it finds."""

    def __init__(self, discovery: Discovery, state: RegionFiles, unsaved: Callable[[], None]) -> None:
        self.discovery = discovery
        self._unsaved = unsaved
        self._state = state
        self._stop = threading.Event()
        threading.Thread(target=self._run, name="discovery", daemon=True).start()

    @property
    def known(self) -> dict[RegionRole, KnownTargets]:
        """The agents that the discovery has found."""
        return {place: state.known for place, state in self.discovery.states.items()}

    def stop(self) -> None:
        """Stop after the current round."""
        self._stop.set()

    def _run(self) -> None:
        pause, has_failed = 0.0, False
        while not self._stop.wait(pause):
            pause = ROUND_SECONDS
            try:
                self.discovery.round()
                if not self._stop.is_set():
                    self._state.save_agents(self.known)
                has_failed = False
            except NotWritten as error:
                if not has_failed:
                    log.warning("the list of agents cannot be saved error=%r", str(error))
                has_failed = True
                self._unsaved()
            except Exception:
                # The list goes stale while this fails, and OutriderDiscoveryStale reports that.
                log.exception("task failed task=discovery")


class WatchedRegion:
    """One region: its exporter, and its discovery if Prometheus asks for one."""

    def __init__(
        self,
        plan: RegionPlan,
        settings: Settings,
        state: RegionFiles,
        clock: Clock,
        version: str,
        *,
        statuses: Statuses,
        is_standalone: bool = False,
    ) -> None:
        self.exporter = RegionExporter(replace(plan.exporter, saved_state=state.saved_state()), clock, version)
        self.delivery: RegionDelivery | RegionNotifications
        if is_standalone:
            self.delivery = RegionNotifications(self.exporter, state, settings)
        else:
            self.delivery = RegionDelivery(self.exporter, state, settings, clock, statuses)
        self.history = JobHistory(HistoryStore(state.history_file), clock)
        self.month = MonthReader(self.history, clock)
        self.last_verified = LastVerified(state.acls_file)
        self.incident_history = IncidentHistory(state.incidents_file)
        self._reachability = Reachability(state.region, self._last_jobs, self.incident_history.unreachable)
        self._snapshot_collector = SnapshotCollector(
            self.exporter, self.history, self.incident_history.snapshots, clock
        )
        self._log_collector = ServerLogCollector(self.exporter, self.incident_history.server_logs, clock)
        self.change_collector = ChangeCollector(self.exporter, self.history, clock)
        self._is_unsaved = False
        self.state = state
        self._clock = clock
        self._following: Following | None = None

    @property
    def discovery(self) -> Discovery | None:
        """None unless outrider.yaml says `discovery: http`."""
        following = self._following
        return None if following is None else following.discovery

    def watch(self, plan: RegionPlan, description: ClusterDescription, history: HistorySettings | None = None) -> None:
        """Switch to *plan*, keeping the known state of jobs and agents."""
        history = history or HistorySettings()
        self.history.follow(plan.exporter if history.enabled else None, keeps_logs=history.logs)
        self._snapshot_collector.follow(plan.exporter if history.enabled else None, keeps_logs=history.logs)
        self._log_collector.follow(plan.exporter if history.enabled else None)
        self.change_collector.follow(plan.exporter if history.enabled else None)
        observed = replace(plan.exporter, observer=self._observe, recorder=self.history.note)
        self.exporter.watch(replace(observed, budgets=self.history.present_budgets, state_file=self.state.checks_file))
        before = self._following
        if before is not None:
            before.stop()
        if not isinstance(plan.region.lookup, HttpLookup):
            self._following = None
            return
        access = replace(description.access_of(plan.region), is_https=plan.exporter.scheme == "https")
        logins = {description.cluster_of(plan.region): ClusterLogin(access, plan.exporter.api)}
        earlier = self.state.agents() if before is None else before.known
        discovery = discovery_of(description, logins, self._clock, earlier=earlier, only=plan.region)
        self._following = Following(discovery, self.state, self.exporter.count_unsaved_state)

    def _observe(self, item: Allocation | Evaluation) -> None:
        self.history.offer(item)
        self.change_collector.offer(item)

    def deliver(self, plan: ServePlan, alertmanagers: Sequence[str]) -> None:
        """Send the alerts as *plan* says: to its services, or else to the *alertmanagers*."""
        if isinstance(self.delivery, RegionDelivery):
            self.delivery.follow(plan.settings, alertmanagers)
        elif plan.standalone:
            self.delivery.follow(plan.settings, plan.standalone)

    @property
    def answers(self) -> Answers:
        """The acknowledgements and silences."""
        if isinstance(self.delivery, RegionNotifications):
            return self.delivery.notifier.answers
        return self.delivery.answers

    @property
    def can_notify(self) -> bool:
        """Whether `--notify` would report a fault."""
        if not isinstance(self.delivery, RegionNotifications):
            return False
        is_failing = any(problem.seconds >= FAILING_SECONDS for problem in self.delivery.notifier.problems())
        return self.exporter.is_alive and self.exporter.is_evaluating and not is_failing

    def stop(self, *, is_removed: bool = False) -> None:
        """Stop reading. The alerts end only if the region *is_removed* from the settings."""
        self.exporter.stop()
        self.delivery.stop(ends_alerts=is_removed)
        self.history.stop()
        self._snapshot_collector.stop()
        self._log_collector.stop()
        self.change_collector.stop()
        self.last_verified.stop()
        if self._following is not None:
            self._following.stop()

    def restore_files(self) -> None:
        """Write the missing files again that have no regular writer."""
        self.last_verified.restore_file()
        if isinstance(self.delivery, RegionNotifications):
            self.delivery.file.restore()

    def keep_incidents(self) -> None:
        """Save the resolved alerts. The alert store keeps only the latest per subject, and only for a day."""
        region_state, was_unsaved, self._is_unsaved = self.exporter.region_state, self._is_unsaved, False
        now = self._clock.wall()
        snapshots = self._snapshot_collector.hand_over()
        has_paged = (
            bool(region_state.alert_store.notified(QUORUM_LOST, NO_LEADER))
            or not region_state.alert_store.thresholds.has_second_opinion
        )
        status = self.exporter.status()
        sent = self.delivery.feed.sent.hand_over()
        records = self.delivery.feed.records() + self._reachability.follow(status.quorum, now, has_paged=has_paged)
        try:
            self.incident_history.take(
                records,
                now,
                snapshots,
                keeps_logs=self._snapshot_collector.keeps_logs,
                server_logs=self._log_collector.hand_over(),
                leader=status.sole_leader,
                sent=sent,
                exchanges=self.delivery.feed.sent.hand_over_exchanges(),
                quiet_until=self.answers.quiet_until,
                pools=self._pools(),
            )
        except NotWritten as error:
            if not was_unsaved:
                log.warning("the past incidents cannot be saved error=%r", str(error))
            self._is_unsaved = True
            self.exporter.count_unsaved_state()

    def _pools(self) -> dict[Subject, str]:
        region_state = self.exporter.region_state
        if not region_state.alert_store.open(CLIENT_DOWN):
            return {}
        clients = region_state.clients(self.exporter.clock.monotonic()) or {}
        return {subject: client.pool for subject, client in clients.items()}

    def _last_jobs(self) -> list[Subject]:
        return [group.key[: len(JOB)] for group in self.exporter.region_state.saved_state().groups]

    def problems(self) -> list[str]:
        """Describe the parts of the region that cannot be read, and alerts that cannot be sent."""
        states = self.discovery.states if self.discovery else {}
        stale = (
            f"{place.role.value}s are not listed: {each.problem}" for place, each in states.items() if each.problem
        )
        unsent = self.delivery.problems() if isinstance(self.delivery, RegionDelivery) else []
        return [*self.exporter.problems(), *stale, *unsent]


class WatchedRegions:
    """All regions. One thread changes it, and any thread may read `plan` and `regions`, which are replaced whole."""

    def __init__(self, plan: ServePlan, folder: Path, clock: Clock, version: str = "") -> None:
        """Start watching. *folder* is for the state."""
        self.plan = plan
        self.regions: dict[Key, WatchedRegion] = {}
        self.known = KnownRegions(folder)
        self.renames = 0
        """How often a reload has renamed a cluster."""
        self._clock = clock
        self._version = version
        self._statuses = Statuses()
        self._token_errors: dict[Path, str] = {}
        self._logged_gaps: set[str] = set()
        self.certificate = ServerCertificate()
        self._disk = StateDisk(folder)
        self.local_key = LocalKey(folder) if plan.standalone else None
        self.alertmanagers = AlertmanagerDiscovery(folder, plan.settings)
        self._later_state = report_later_state(folder)
        self.follow(plan)
        if not plan.standalone:
            self.alertmanagers.start()
        self.heartbeat: Heartbeat | None = None
        if plan.standalone and plan.standalone.dead_mans_switch:
            self.heartbeat = Heartbeat(plan.standalone.dead_mans_switch, self._can_notify)
            self.heartbeat.start()

    def notification_problems(self) -> list[str]:
        """Say why a standalone `serve` may notify nobody. The texts have no secret and no name from Nomad."""
        if self.plan.standalone is None:
            return []
        problems = [problem for watched in self.regions.values() for problem in watched.delivery.problems()]
        if not self.plan.standalone.knows_servers:
            problems.append(_SERVERS_ARE_UNKNOWN)
        if self.heartbeat and self.heartbeat.problem:
            problems.append(self.heartbeat.problem)
        return problems

    def notification_gaps(self) -> list[str]:
        """Say what a standalone `serve` is not set up to report. The full installation has `outrider check` for that."""
        return [_NOBODY_IS_NOTIFIED] if self.plan.standalone and not self.plan.standalone.services else []

    @property
    def has_open_outage(self) -> bool:
        """Whether `--notify` has yet to end a page about a whole region."""
        deliveries = (watched.delivery for watched in self.regions.values())
        return any(isinstance(delivery, RegionNotifications) and delivery.has_open_outage for delivery in deliveries)

    def _can_notify(self) -> bool:
        return all(watched.can_notify for watched in self.regions.values())

    def follow(self, plan: ServePlan) -> None:
        """Watch the regions of *plan* from now on, and no others."""
        if not plan.standalone:
            self.alertmanagers.follow(plan.settings)
        self._stop_renamed(plan)
        states = self.known.follow(plan)
        regions = {}
        for key, each in plan.regions.items():
            regions[key] = self.regions.get(key) or WatchedRegion(
                each,
                plan.settings,
                states[key],
                self._clock,
                self._version,
                statuses=self._statuses,
                is_standalone=plan.standalone is not None,
            )
        deliveries = [each.delivery for each in regions.values() if isinstance(each.delivery, RegionDelivery)]
        for delivery in deliveries:
            delivery.keep_apart_from(deliveries)
        for key, each in plan.regions.items():
            regions[key].watch(each, plan.settings.description, plan.history)
            regions[key].deliver(plan, self.alertmanagers.urls)
        gone = [watched for key, watched in self.regions.items() if key not in regions]
        self.plan, self.regions = plan, regions
        for watched in gone:
            watched.stop(is_removed=True)

    def renamed_by(self, plan: ServePlan) -> set[Key]:
        """Return the watched regions to which *plan* gives another name, or whose name it gives to another of them."""
        renames = {stored: key for stored, key in self.known.heirs(plan).items() if stored != key}
        return {
            key
            for key, watched in self.regions.items()
            if key in renames.values() or watched.state.stored_key in renames or watched.state.stored_key != key
        }

    def _stop_renamed(self, plan: ServePlan) -> None:
        """Close the files that must move. A region's alerts end only if *plan* watches its Nomad under no name."""
        heirs = self.known.heirs(plan)
        renamed = self.renamed_by(plan)
        stopping = [self.regions[key] for key in sorted(renamed)]
        self.regions = {key: watched for key, watched in self.regions.items() if key not in renamed}
        if stopping:
            self.renames += 1
        for watched in stopping:
            watched.stop(is_removed=watched.state.stored_key not in heirs)
            watched.keep_incidents()

    def tend(self) -> None:
        """Run the housekeeping that is due every few seconds."""
        self.renew_token()
        for gap in set(self.notification_gaps()) - self._logged_gaps:
            self._logged_gaps.add(gap)
            log.warning("%s", gap)
        self.certificate.follow(self.plan.settings.serve.tls if self.plan.settings.serve else None)
        self.known.restore_file()
        self.alertmanagers.file.restore()
        if self.local_key:
            self.local_key.restore_file()
        for key, watched in self.regions.items():
            if isinstance(watched.delivery, RegionDelivery):
                watched.delivery.follow_discovery(self.alertmanagers.urls)
            watched.restore_files()
            watched.keep_incidents()
            if watched.exporter.region_state.candidates():
                answering = watched.exporter.leader_first(self.plan.regions[key].exporter)
                watched.last_verified.renew(answering.reader(), self._clock.monotonic())
            if self.plan.history.enabled:
                watched.month.renew()

    def note_troubles(self, refusal: str, unwatched: Mapping[str, str] | None, listen_error: str | None) -> None:
        """Let the first region warn of refused settings, of the *unwatched* regions, of the port and of the disk."""
        failures = sum(watched.exporter.failed_saves for watched in self.regions.values())
        write_error = self._disk.error(failures, self._clock.monotonic())
        later_state = self._later_state
        for watched in self.regions.values():
            troubles = watched.exporter.region_state.troubles
            troubles.regions = {region for _, region in self.regions}
            troubles.later_state = later_state
            later_state = ""
            troubles.refusal, troubles.write_error, troubles.unwatched = refusal, write_error, unwatched
            troubles.listen_error = listen_error
            refusal, write_error, unwatched, listen_error = "", "", {}, ""

    def note_shortage(self, shortage: str) -> None:
        """Let every region warn that this process cannot open sockets."""
        for watched in self.regions.values():
            watched.exporter.region_state.note_shortage(shortage, self._clock.monotonic())

    def renew_token(self) -> None:
        """Reload each token whose file has changed. Keep the old token while its file is unreadable."""
        in_use = {each.token_file: each.exporter.api.token for each in self.plan.regions.values() if each.token_file}
        for file, old in in_use.items():
            try:
                token = token_from(file, self.plan.settings)
            except SettingsError as error:
                if str(error) != self._token_errors.get(file):
                    log.warning("keeping the old token error=%r", str(error))
                self._token_errors[file] = str(error)
                continue
            self._token_errors.pop(file, None)
            if token != old:
                self.follow(self.plan.with_token(file, token))
                log.info("using the new token file=%s", file)

    def stop(self) -> None:
        """Stop reading."""
        self.alertmanagers.stop()
        if self.heartbeat:
            self.heartbeat.stop()
        for watched in self.regions.values():
            watched.stop()

"""The evaluators of servers and clients, fed second by second."""

from dataclasses import replace

from telemetry.alerting.store import AlertStore
from telemetry.catalogue import verdicts
from telemetry.cluster.clients import ClientEvaluator
from telemetry.cluster.servers import ServerEvaluator, ServerEvidence
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Autopilot, OwnView, RaftPeer, node_counts
from telemetry.watching.state.saved_state import SavedState, decoded, encoded
from telemetry.watching.state.verdict_series import VerdictSeries

HOLD = 75
ANSWERS = dict(zip("Lnr-x?mp", Answer, strict=True))
PAGES = (verdicts.QUORUM_LOST, verdicts.NO_LEADER, verdicts.UNKNOWN)


class Region:
    """Server s1 is in zone z1, and so on. *nodes* has Nomad's list by ID."""

    def __init__(self, expected=0):
        self.now, self.expected, self.nodes, self.counts = 100_000, expected, {}, None
        self.addresses, self.peers, self.contacts = {}, (), {}
        self._start(SavedState())

    def _start(self, saved_state):
        self.alert_store = AlertStore(saved_state.records)
        self.servers = ServerEvaluator(self.alert_store, saved_state.servers, saved_state.term)
        self.clients = ClientEvaluator(self.alert_store, self.servers, saved_state.clients)
        self.series = VerdictSeries(self.alert_store, self.servers, self.clients)

    def restart(self):
        term = self.clients.term or self.servers.term
        saved_state = SavedState(self.alert_store.records(), [], self.servers.known, self.clients.stored(), term=term)
        self._start(decoded(encoded(saved_state)))
        return self

    def view(self, name, index=0, *, leads=False, term=1):
        own = OwnView(f"{name}.global", leads, "", term, index, index, index, 0, 0.0, 3, {}, 3, "", f"z{name[1:]}")
        self.servers.viewed(name, replace(own, raft_id=name, address=self.addresses.get(name, name), peers=self.peers))
        return self

    def see(self, servers="LLL", seconds=1, *, clients="?", healthy=None, voters=0, leaders=()):
        """*servers* has a letter of `ANSWERS` for each server; *healthy* is autopilot's count of voters."""
        answers = {f"s{number}": ANSWERS[letter] for number, letter in enumerate(servers, 1)}
        for name in answers.keys() - self.servers.known.keys():
            self.view(name)
        spare = max(0, (healthy or 0) - (voters or len(servers)) // 2 - 1)
        members = frozenset((f"{name}.global", name, "healthy") for name in list(answers)[: voters or None])
        pilot = Autopilot(
            "s1", healthy=True, failure_tolerance=spare, voters_healthy=healthy, members=members, contacts=self.contacts
        )
        evidence = ServerEvidence(
            servers=answers,
            clients=ANSWERS[clients],
            expected=self.expected,
            voters=voters,
            leaders=leaders,
            autopilot=pilot if healthy else None,
        )
        for _ in range(seconds):
            self.now += 1
            self.servers.evaluate(evidence, self.now)
            self.clients.evaluate(self.counts, self.now)
            self.series.update(self.counts, self.now, HOLD)
        return self

    def raft(self, **addresses):
        """Let s1 show a Raft configuration with these voters."""
        self.peers = tuple(RaftPeer(name, address) for name, address in addresses.items())
        return self.view("s1", leads=True)

    def titles(self, *alerts):
        return [record.argument for alert in alerts for record in self.alert_store.open(alert).values()]

    def wait(self, seconds=1):
        return self.see("LLL", seconds)

    def listed(self, names, status="ready", **fields):
        """Change the clients with these *names* in Nomad's list. The status None purges them."""
        for name in names.split():
            new = {"ID": name, "Name": name, "SchedulingEligibility": "eligible", "Drain": False, "Datacenter": "z1"}
            self.nodes[name] = self.nodes.get(name, new) | {"Status": status} | fields
        self.counts = node_counts(each for each in self.nodes.values() if each["Status"])
        return self

    def open(self, alert):
        """Return the cause of each open record by its subject."""
        return {"/".join(subject): record.cause for subject, record in self.alert_store.open(alert).items()}

    def of(self, metric):
        return {each.labels: each.value for each in self.series.samples if each.metric is metric}

    def value(self, metric):
        return self.of(metric).get(())

    def pages(self):
        return tuple(self.value(metric) for metric in PAGES)

"""The code behind former names does what it did in release 0.1.0, with today's parts."""

import asyncio
import logging
import random
import shutil
import socket
import subprocess
import sys
import threading
from types import SimpleNamespace

import msgspec
import pytest

from agent.client.context import RunnerContext
from agent.consensus.codec import AppendEntries, CommandKind
from agent.consensus.wal import FileLog
from agent.consensus.wal_format import Vote
from agent.errors import Unreachable
from agent.rpc.methods import STATUS_PING
from agent.scheduler.placement import GroupAsk, Placer
from alert_rules.choices.settings import SHIPPED
from alert_rules.queries.dialect import Dialect
from compose.inspection.check.facts import Facts, PrometheusFacts
from compose.lab.local.settings import LocalSettings
from dashboards.former.links import SUCCESSORS
from dashboards.lint import lint
from dashboards.panel import Panel, Series
from dashboards.render import DASHBOARDS, document_of
from telemetry.catalogue import raft
from telemetry.former.groups import Group, Standing
from telemetry.jobs.runs import FailedRun, Run, Runs
from telemetry.shared.clock import ManualClock, SystemClock
from tests.agent.scheduler.test_process import World, job

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def test_the_former_tables_about_alerts_follow_the_alerts():
    """Inhibitions, dashboards, panels and runbooks."""
    from alert_rules.watchers import watchdog

    from alert_rules import inhibitions, panels, runbook_values, views
    from alert_rules.runbooks import pages_in

    first = panels.panels_of("NomadCommitSlow")[0]
    link = views.dashboard_link("NomadCommitSlow", "https://g/d/outrider-cluster", frozenset(), Dialect(), first.title)
    page = runbook_values.configured_pages(SHIPPED)["NomadCommitSlow"]

    assert ["NomadQuorumLost", "NomadServerDown", "Own"] == inhibitions.in_order(
        ["NomadServerDown", "NomadQuorumLost", "Own"]
    )
    assert ["NomadClientDown"] in [[*row.consequences] for row in inhibitions.INHIBITIONS if row.shares_onset]
    assert f"https://g/d/{first.view.uid}?viewPanel={views.panel_id(panels.opened('NomadCommitSlow'))}" == link
    assert {} == views.panel_annotations(alert="Own", address="https://g/d/outrider-cluster", panel="Leader")
    assert panels.looking("NomadCommitSlow") in page
    assert {"limit", "for"} <= {found["name"] for found in runbook_values.NAMED.finditer(page)}
    assert "area='$REGION'" in pages_in(Dialect(labels={"region": "area"}))["NomadQuorumLost"]
    assert ['"a"', '"b"'] == [part.split(", ")[2] for part in watchdog(("a", "b")).expr.split(" or ")]


def test_a_panel_is_made_from_a_metric_and_its_good_and_bad_values():
    """They become its unit and its description."""
    series = (Series("nomad_raft_state_candidate", "candidacies"),)

    panel = Panel(title="T", about=raft.STATE_CANDIDATE, series=series, good="None.", bad="Many.", width=8, height=8)

    assert f"{raft.STATE_CANDIDATE.meaning} Good: None. Bad: Many." == panel.text == panel.description
    assert raft.STATE_CANDIDATE.unit is panel.shown_unit


def test_the_former_functions_of_raft_read_todays_files(tmp_path):
    """The vote, the cluster's id, and the arithmetic of quorums."""
    from agent.consensus.wal import cluster_of
    from agent.consensus.wal_format import VOTE_BODY_AT, decode_vote, encode_vote
    from agent.shared.quorum import has_quorum

    cluster = "11111111-2222-4333-8444-555555555555"
    log = FileLog(tmp_path, ManualClock())
    log.set_term_and_vote(4, "s1")
    log.identify(cluster)
    log.close()
    content = (tmp_path / "vote").read_bytes()

    assert (cluster, 4, content) == (cluster_of(tmp_path), decode_vote(content).term, encode_vote(decode_vote(content)))
    assert "s1" == msgspec.msgpack.decode(content[VOTE_BODY_AT:], type=Vote).voted_for
    assert [False, False, True, True] == [has_quorum(3, healthy) for healthy in range(4)]


def test_a_proposal_is_entered_or_cancelled_but_never_both():
    """Asking again gives the same answer."""
    from agent.consensus.engine_parts import Proposal

    entered, cancelled = (Proposal(CommandKind.REGULAR, b"", print) for _ in range(2))

    assert [True, False, True] == [entered.enter(), entered.cancel(), entered.enter()]
    assert [True, False, True] == [cancelled.cancel(), cancelled.enter(), cancelled.cancel()]


def test_handshakes_are_begun_and_taken_by_number():
    """A handshake that fails gives its reason, and one that is abandoned gives nothing."""
    from agent.consensus.handshakes import Handshakes

    def refuse(*_args, **_kwargs):
        raise OSError("no certificate")

    job_history = SimpleNamespace(current=SimpleNamespace(raft_server=SimpleNamespace(wrap_socket=refuse)))
    ended = threading.Semaphore(0)
    handshakes = Handshakes(job_history, SystemClock(), logging.getLogger("test"), on_outcome=ended.release)

    numbers = [handshakes.begin(plain, is_server=True, deadline=float("inf")) for plain in socket.socketpair()]
    handshakes.abandon(numbers[0])
    assert all(ended.acquire(timeout=60) for _ in numbers)
    taken = handshakes.take()
    handshakes.close()

    assert [(numbers[1], None, True)] == [(each.number, each.stream, "no certificate" in each.reason) for each in taken]


def test_the_link_adapter_sends_pysyncobjs_appends_as_messages():
    """It reports a node that has too many unread bytes."""
    from agent.consensus.pysyncobj_adapters import BACKLOG_BYTES_MAX, LinkAdapter, peer_node
    from agent.consensus.read_rounds import ReadRounds

    sent, full, clock = [], [], ManualClock()
    links = SimpleNamespace(send=lambda *both: sent.append(both), backlog=lambda _node: BACKLOG_BYTES_MAX + 1)
    append = {"term": 2, "commit_index": 5, "prevLogIdx": 6, "prevLogTerm": 1, "entries": []}

    LinkAdapter(links, clock, ReadRounds(), full.append).send(peer_node("a:1"), append)

    assert [("a:1", AppendEntries(2, 5, 6, 1, [], clock.monotonic(), 0))] == sent
    assert [peer_node("a:1")] == full


def test_the_former_functions_of_a_server_work_on_todays_state():
    """Names, searches, a placement by the id of a node, and a draft that ends with the id of a request."""
    from agent.endpoints.names import CONTEXTS, NamesEndpoint, namespaces, pools
    from agent.rpc.methods import Request, SearchRequest
    from agent.scheduler.updates import max_parallel, min_healthy_ns
    from agent.state.draft import Draft
    from agent.state.snapshot import encoded_list

    async def read(_request, _tables, build):
        return build(state)

    state, web = World(node_pool="gpu").state, job()
    node, group = state.nodes()[0], msgspec.structs.replace(web.task_groups[0], update={"MaxParallel": 3})
    placer, ask = Placer(state, web, random.Random(1)), GroupAsk.of(web, group)
    placer.take(node.id, ask)
    answer = asyncio.run(NamesEndpoint(SimpleNamespace(read=read)).node_pools(Request(prefix="g")))
    after, _ = Draft(state, state.index + 1, 0).finish(request_id="once", result=b"done")

    assert (["default"], ["all", "default", "gpu"], ["gpu"]) == (namespaces(state), pools(state), answer.names)
    assert [node.id] == [*CONTEXTS["nodes"](state, SearchRequest(prefix=node.id, context="nodes"))]
    assert (False, ask.usage) == (placer.covers(node), placer._used(node.id))
    assert (3, 10**10, b"done") == (max_parallel(group), min_healthy_ns(group), after.results["once"])
    assert [1] * 20 == msgspec.msgpack.decode(encoded_list([b"\x01"] * 20))


def test_the_former_faults_of_the_drill_register_their_jobs(monkeypatch):
    """A job's body is made without the list of clients."""
    from compose.drill import job_actions
    from compose.drill.actions import Register, crash_looping_job
    from compose.drill.matrix import WITHOUT_FAULT, expected_alerts

    registered = []
    stage = SimpleNamespace(clients=(), jobs=SimpleNamespace(register=registered.append))
    monkeypatch.setattr(job_actions, "local", lambda stage: stage)

    Register(crash_looping_job).inject(stage)

    assert ["crash-looping"] == [body["Job"]["ID"] for body in registered]
    assert "NomadQuorumLost" in expected_alerts() - WITHOUT_FAULT.keys()


@pytest.mark.slow
def test_the_environment_of_a_disk_lets_a_program_find_it_full(tmp_path):
    """The preloaded library follows `Disks.fill`."""
    from compose.drill.disks import Disks

    if not shutil.which("cc"):
        pytest.skip("there is no C compiler")
    disks = Disks(tmp_path)
    environment = disks.environments(["s1"])["s1"]
    disks.fill("s1")
    code = f"open({str(tmp_path / 'file')!r}, 'wb', 0).write(b'x')"

    done = subprocess.run([sys.executable, "-c", code], env=environment, capture_output=True, text=True, check=False)

    assert "No space left on device" in done.stderr


@pytest.mark.parametrize("board", [each for each in DASHBOARDS if each.view in SUCCESSORS], ids=lambda each: each.uid)
def test_the_panels_for_older_links_are_valid_on_their_dashboard(board):
    """With their row open, only titles are there twice. A variable that the dashboard lacks would be a finding."""
    document = document_of(board, SHIPPED)
    row = document["panels"][-1]
    document["panels"][-1:] = [row | {"panels": []}, *row["panels"]]

    findings = [str(each) for each in lint(document) if "has the same title" not in each.text]

    assert (True, [*SUCCESSORS[board.view]]) == (row["collapsed"], [panel["id"] for panel in row["panels"]])
    assert [] == findings


def test_a_block_of_a_job_can_be_read_by_its_names_in_json():
    """The releases had plain data in these fields."""
    (group,) = job(networks=[{"DynamicPorts": [{"Label": "http"}]}]).task_groups

    assert "http" == group.networks[0]["DynamicPorts"][0]["Label"]
    assert (1, 5) == (group.update.get("MaxParallel"), group.update.get("Unknown", 5))


def test_the_facts_of_check_take_their_former_fields():
    """Each one reaches the field that has its place today, and can be read again."""
    facts = Facts(agents=(), has_settings=True, clusters=frozenset({"shop"}), has_unheard_pages=True)
    prometheus = PrometheusFacts(url="u", rules=("a", "b"), unhealthy_rules=(("b", "broken"),))

    assert (True, {"shop"}) == (facts.has_settings, facts.clusters)
    assert (True, True) == (facts.has_unheard_pages, facts.has_unrouted_pages)
    assert not Facts(agents=(), has_settings=False).has_settings
    assert [("a", ""), ("b", "broken")] == [(rule.name, rule.error) for rule in prometheus.rules]
    assert (("b", "broken"),) == prometheus.unhealthy_rules


def test_an_agent_of_the_local_cluster_gets_its_former_environment():
    """The words before its command set the variables."""
    settings = LocalSettings(environments={"server-1": {"A": "b=c d"}})

    assert b"b=c d\n" == subprocess.check_output([*settings.launchers["server-1"], "printenv", "A"])
    assert {"server-1": {"A": "b=c d"}} == settings.environments


def test_a_context_without_servers_finds_static_volumes_and_says_what_it_lacks(tmp_path):
    """The context of 0.1.0 had neither a caller nor volumes."""
    volumes = {"data": SimpleNamespace(path=tmp_path, read_only=True)}
    settings = SimpleNamespace(host_volumes=volumes, host_volumes_dir=tmp_path)

    context = RunnerContext(settings, *[None] * 8, on_tally=None, on_hook=print)

    assert (print, (tmp_path, True)) == (context.on_hook, asyncio.run(context.volumes.find("data")))
    with pytest.raises(Unreachable, match="give RunnerContext a caller"):
        asyncio.run(context.caller.call(STATUS_PING, None, 1))


def test_a_group_is_made_from_its_former_fields_and_judged_as_today():
    """One that ran and has no allocation is down from then on; one with a running allocation is not."""
    running = {"a": Standing("web[0]", "running", 90.0, 100.0, 1, has_started=True)}
    down = Group("service", 1, 0, True, True, True, False, None, 900.0)
    up = Group("service", 2, ran=True, standing=running)

    down.look(1000.0)
    up.look(1000.0)

    assert (100.0, 900.0, True, True) == (down.down_seconds(1000.0), down.up_at, down.lost_client, down.is_told_down)
    assert (None, 1, running, True) == (up.down_seconds(1000.0), up.missing(1000.0), up.standing, up.ran)
    assert (False, 0.0) == (Group("service", 1).ran, up.drained_until)
    with pytest.warns(UserWarning, match="ignores drained_until"):
        Group("service", 1, drained_until=5.0)


def test_a_run_is_made_from_its_former_fields_and_judged_as_today():
    """It is open while an allocation lives, and then ends as its allocations did."""
    failure = FailedRun("report", "main", "exit code 3")
    live, ended = Run(10.0, 20.0, {"a"}), Run(started_at=10, changed_at=20, failed={"b": failure})

    assert ({"a"}, {}, 20.0, False) == (live.alive, live.failed, live.changed_at, live.is_over(100.0))
    assert (set(), {"b": failure}, True) == (ended.alive, ended.failed, ended.is_over(100.0))
    assert (20, 10, (failure,), False) == ended.result(ended.rounds()[0])
    assert 90.0 == Runs(open={"report": live}).running_seconds(100.0)

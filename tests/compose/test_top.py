"""`outrider top` against a region and a Prometheus on loopback that answer with what a real Nomad did."""

import io
import json
import threading
from contextlib import ExitStack
from dataclasses import replace

import pytest
from click.testing import CliRunner
from rich.console import Console

from compose.commands.top import top_command, watch
from compose.inspection.top.facts import Bodies, leads_since, servers_of
from compose.inspection.top.gather import NobodyAnswered, look
from compose.inspection.top.view import screen, spoken
from telemetry.apis.nomad_api import ApiSettings
from telemetry.nomad.bodies import go_seconds
from telemetry.shared.clock import SystemClock
from tests.compose.check.fakes import Answer, golden, serving
from tests.compose.top_bodies import LEADER, healthy_paths, leaderless_paths, prometheus_paths
from tests.facts_in_text import Says


@pytest.fixture
def serve():
    """A function that serves paths until the test ends, and returns the URL."""
    with ExitStack() as stack:
        yield lambda paths: stack.enter_context(serving(paths))


def top(*arguments):
    return CliRunner().invoke(top_command, [*arguments], env={"NOMAD_ADDR": "", "COLUMNS": "80"})


def test_a_healthy_region_of_a_real_nomad_is_told_at_a_glance(serve):
    """Leader, servers with contact and place in the log, nodes and evaluations; the exit code is 0."""
    done = top("--address", serve(healthy_paths()))

    assert 0 == done.exit_code, done.output
    lines = [" ".join(line.split()) for line in done.output.splitlines()]
    assert lines[0].startswith("Nomad global asked http://127.0.0.1:")
    assert "leader s2.global" in lines
    assert "servers 3 alive, 2 needed, 3 expected; failures tolerated: 1" in lines
    assert "nodes 2 ready" in lines
    assert "evaluations 1 waiting, 1 blocked for capacity" in lines
    assert Says("alerts", "--prometheus") in lines
    assert "s1.global 127.0.0.11:4647 follower 21 ms 0" in lines
    assert "s2.global 127.0.0.12:4647 leader 0 ms 0" in lines


def test_it_fits_eighty_columns_and_has_no_colors_where_it_is_piped(serve):
    """A program that reads it finds text alone, and a terminal of the usual width wraps nothing."""
    done = top("--address", serve(healthy_paths()))

    assert "\x1b" not in done.output
    assert max(len(line) for line in done.output.splitlines()) <= 80


@pytest.mark.parametrize(
    ("width", "columns"),
    [
        (80, "server address state contact behind"),
        (50, "server state contact behind"),
        (34, "server state contact"),
        (24, "server state"),
    ],
)
def test_a_narrow_terminal_has_fewer_columns_and_whole_words(serve, width, columns):
    """A half of a screen, or a phone: the state of each server stands in one line."""
    facts = look(ApiSettings(), [serve(healthy_paths())], None, "", SystemClock())
    console = Console(file=io.StringIO(), width=width)

    console.print(screen(facts))

    lines = [" ".join(line.split()) for line in console.file.getvalue().splitlines()]
    assert columns in lines
    assert 3 == sum(line.startswith(("s1.global ", "s2.global ", "s3.global ")) for line in lines)
    assert any(line.startswith("s2.global") and " leader" in line for line in lines)


def test_a_terminal_has_colors(serve):
    """The leader is green on a terminal that can show it."""
    facts = look(ApiSettings(), [serve(healthy_paths())], None, "", SystemClock())
    console = Console(force_terminal=True, color_system="standard", width=80, no_color=False)
    with console.capture() as shown:
        console.print(screen(facts))

    assert "\x1b[32ms2.global" in shown.get()


@pytest.mark.parametrize(("failed", "style"), [(0, "32"), (1, "33"), (2, "1;31")])
def test_the_fewer_servers_are_left_the_louder_they_are_counted(serve, failed, style):
    """Green with one to spare, yellow with none, bold red below the majority."""
    facts = look(ApiSettings(), [serve(healthy_paths())], None, "", SystemClock())
    gone = [replace(server, status="failed") for server in facts.servers[:failed]]
    console = Console(force_terminal=True, color_system="standard", width=80, no_color=False)
    with console.capture() as shown:
        console.print(screen(replace(facts, servers=(*gone, *facts.servers[failed:]))))

    assert f"\x1b[{style}m{3 - failed} alive" in shown.get()


def test_no_leader_is_said_at_once_although_a_nomad_holds_the_question(serve):
    """
    Nothing is asked that a Nomad holds for five seconds; who is left of the voters is told, and the exit code is 1.
    """
    stop, held = threading.Event(), []
    try:
        done = top("--address", serve(leaderless_paths(stop, held)))
    finally:
        stop.set()

    assert [] == held
    assert 1 == done.exit_code, done.output
    lines = [" ".join(line.split()) for line in done.output.splitlines()]
    assert Says("leader no leader") in lines
    assert "servers 1 alive, 2 needed, 3 expected" in lines
    assert "s1.global 127.0.0.11:4647 alive - -" in lines
    assert "s2.global 127.0.0.12:4647 failed - -" in lines


def test_a_client_that_reaches_no_server_cannot_tell(serve):
    """With what it said, as a Nomad's client did without its servers."""
    said = "rpc error: failed to get conn: dial tcp 127.0.0.13:4647: connect: connection refused"
    paths = healthy_paths() | {"/v1/status/leader": Answer(said, 500)}

    done = top("--address", serve(paths))

    assert 2 == done.exit_code
    assert "no leader" not in done.output
    assert f"Unexpected response code: 500 ({said})" in " ".join(done.output.split())


def test_an_address_where_nobody_listens_is_one_clear_error():
    """It names the address and the reason, nothing goes to standard output, and the exit code is 2."""
    done = top("--address", "http://127.0.0.1:1")

    assert 2 == done.exit_code
    said = "no agent answered: http://127.0.0.1:1: connection refused; check that Nomad runs there, or name a running agent with --address URL"
    assert f"Error: cannot tell the state of cluster at http://127.0.0.1:1, region unknown: {said}\n" == done.stderr
    assert "" == done.stdout


def test_the_next_address_is_asked_when_the_first_is_dead(serve):
    """An operator may name all servers and need not know which one is left."""
    done = top("--address", "http://127.0.0.1:1", "--address", serve(healthy_paths()))

    assert 0 == done.exit_code
    assert "s2.global" in done.stdout


def test_what_a_token_may_not_see_is_unknown_and_said_why(serve):
    """The rest is shown all the same."""
    paths = healthy_paths() | {"/v1/nodes": Answer("Permission denied", 403)}

    done = top("--address", serve(paths))

    lines = [" ".join(line.split()) for line in done.output.splitlines()]
    assert 0 == done.exit_code
    assert "nodes unknown" in lines
    assert "note: nodes: Unexpected response code: 403 (Permission denied)" in lines
    assert "leader s2.global" in lines


def test_prometheus_adds_what_fires_and_since_when_who_leads(serve):
    """Alerts come worst first, and the time of the leader is that of its last unbroken run."""
    now = SystemClock().wall()
    firing = (
        {"alertname": "NomadServerDown", "severity": "warning", "instance": "s3"},
        {"alertname": "NomadQuorumLost", "severity": "critical", "region": "global"},
    )
    led = (("s2", [[now - minutes * 60, "1"] for minutes in (90, 89, *range(12, -1, -1))]),)

    done = top(
        "--address", serve(healthy_paths()), "--prometheus", serve(prometheus_paths(firing, led, expected=5))
    )  # fmt: skip

    text = " ".join(done.output.split())
    assert "2 firing" in text
    assert "5 expected" in text
    assert "UTC, 12m 0s servers" in text
    assert text.index("NomadQuorumLost critical global") < text.index("NomadServerDown warning s3")


@pytest.mark.parametrize(("watched_minutes", "said"), [(14, "UTC, 12m 0s"), (12, "for more than 12m 0s")])
def test_a_leader_that_was_there_before_prometheus_has_led_for_longer(serve, watched_minutes, said):
    """The first thing that a Prometheus sees is no election: only one that was watched before knows when it was."""
    now = SystemClock().wall()
    led = (("s2", [[now - minutes * 60, "1"] for minutes in range(12, -1, -1)]),)
    paths = prometheus_paths(led=led, started=now - watched_minutes * 60)

    done = top("--address", serve(healthy_paths()), "--prometheus", serve(paths))

    assert said in " ".join(done.output.split())


def test_a_prometheus_that_does_not_answer_is_a_note(serve):
    """What the agents say is shown, and the alerts are unknown, not none."""
    done = top("--address", serve(healthy_paths()), "--prometheus", "http://127.0.0.1:1")

    text = " ".join(done.output.split())
    assert 0 == done.exit_code
    assert "alerts unknown" in text
    assert "note: no Prometheus at http://127.0.0.1:1: Connection refused; is it running there?" in text


def interrupted(*answers):
    """Return a function that gives each of *answers*, raising those that are errors, and is then interrupted."""
    left = [*answers, KeyboardInterrupt()]

    def looked():
        answer = left.pop(0)
        if isinstance(answer, BaseException):
            raise answer
        return answer

    return looked


def test_watching_outlives_an_agent_that_is_silent_for_a_while(serve, capsys):
    """
    Into a pipe each look is a line of JSON, a failed one a sentence on standard error, and Ctrl-C ends it quietly.
    """
    facts = look(ApiSettings(), [serve(healthy_paths())], None, "", SystemClock())

    watch(interrupted(facts, NobodyAnswered("no agent answered"), facts), 0.0, Console(), is_json=True)

    said = capsys.readouterr()
    assert ["s2.global", "s2.global"] == [json.loads(line)["leader"] for line in said.out.splitlines()]
    assert "Error: no agent answered\n" == said.err


def test_watching_on_a_terminal_stays_in_place(serve):
    """The screen is the terminal's second one, and what fails is shown there until it answers again."""
    facts = look(ApiSettings(), [serve(healthy_paths())], None, "", SystemClock())
    shown = io.StringIO()
    console = Console(file=shown, force_terminal=True, width=80, height=24)

    watch(interrupted(facts, NobodyAnswered("no agent answered")), 0.0, console, is_json=False)

    begun, _, rest = shown.getvalue().partition("\x1b[?1049h")
    assert "" == begun
    assert "s2.global" in rest
    assert "no agent answered" in rest
    assert "\x1b[?1049l" in rest


def test_json_has_everything_and_null_for_what_nobody_said(serve):
    """A program gets one line."""
    done = top("--json", "--address", serve(healthy_paths()))

    body = json.loads(done.stdout)
    assert 1 == done.stdout.count("\n")
    assert ("s2.global", 3, 2, 1) == (body["leader"], body["alive"], body["needed"], body["tolerance"])
    assert {"ready": 2} == body["nodes"]["by_status"]
    assert body["alerts"] is None
    assert ["s1.global", "s2.global", "s3.global"] == [server["name"] for server in body["servers"]]


def test_an_alert_about_jobs_names_each_job_once(serve):
    """The name has its namespace, and brackets in it are not taken for mark-up."""
    down = {"alertname": "NomadJobDown", "severity": "critical", "region": "global", "namespace": "prod"}
    groups = [("shop", "web"), ("shop", "db"), ("[/b]", "web")]
    firing = [down | {"exported_job": job, "task_group": group} for job, group in groups]

    done = top("--address", serve(healthy_paths()), "--prometheus", serve(prometheus_paths(firing)))

    lines = [" ".join(line.split()) for line in done.output.splitlines()]
    assert "NomadJobDown critical prod/[/b], prod/shop" in lines


def test_an_alert_of_many_clients_is_one_line(serve):
    """Three of them are named and the others counted, below what is critical; the count above is of all."""
    firing = [
        {"alertname": "NomadClientDown", "severity": "warning", "instance": f"client-{number:03}"}
        for number in range(40)
    ]
    firing.append({"alertname": "NomadManyClientsDown", "severity": "critical", "region": "global"})

    done = top("--address", serve(healthy_paths()), "--prometheus", serve(prometheus_paths(firing)))

    lines = [" ".join(line.split()) for line in done.output.splitlines()]
    assert "alerts 41 firing" in lines
    listed = lines[lines.index("alert severity about") + 2 :]
    assert "NomadManyClientsDown critical global" == listed[0]
    assert "NomadClientDown warning client-000, client-001, client-002 and 37" == listed[1].removesuffix(" more")
    assert not any("client-003" in line for line in lines)


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["--address", "server-1:4646"], "write a URL such as http://127.0.0.1:4646"),
        (["--prometheus", "9090"], "write a URL such as http://127.0.0.1:9090"),
        (["--watch", "soon"], "'soon' is not a duration: write 2, 2s or 1m"),
        (["--watch", "0"], "0 is too short: write 0.5s or more"),
    ],
)
def test_an_option_that_cannot_be_is_refused_with_the_remedy(arguments, said):
    """One sentence says what to write instead."""
    done = top(*arguments)

    assert 2 == done.exit_code
    assert said in " ".join(done.stderr.split())


def test_a_follower_that_lags_says_by_how_many_entries():
    """The end of the log is that of the server which has most of it."""
    health = golden("operator-autopilot-health.json")
    health["Servers"][0]["LastIndex"] -= 40
    bodies = Bodies(members=golden("agent-members.json"), autopilot=health)

    servers = servers_of(bodies, "global", LEADER)

    assert {"s1.global": 40, "s2.global": 0, "s3.global": 0} == {each.name: each.entries_behind for each in servers}


def test_members_of_other_regions_are_not_among_the_servers():
    """Federated regions gossip together."""
    members = golden("agent-members.json")
    members["Members"][0]["Tags"]["region"] = "europe"

    assert 2 == len(servers_of(Bodies(members=members), "global", LEADER))


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("21.5ms", 0.0215),
        ("1m2.5s", 62.5),
        ("0s", 0.0),
        ("1h0m1s", 3601.0),
        ("250µs", 0.00025),
        ("never", None),
        ("", None),
    ],
)
def test_durations_of_go_are_read(text, seconds):
    """As autopilot writes them; what is none is None."""
    assert seconds == pytest.approx(go_seconds(text))


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(0.0214, "21 ms"), (4.25, "4.2 s"), (61, "1m 1s"), (3_600, "1h 0m"), (200_000, "2d 7h"), (-1, "0 ms")],
)
def test_durations_are_told_in_two_units(seconds, text):
    """Short enough for a column."""
    assert text == spoken(seconds)


def test_a_gap_begins_the_time_of_a_leader_anew():
    """Points further apart than a step and a half are two terms."""
    assert 300.0 == leads_since([(0.0, 1.0), (60.0, 1.0), (300.0, 1.0), (360.0, 1.0)], 60.0)
    assert leads_since([], 60.0) is None


DENIED = Answer("Permission denied", status=403)


@pytest.mark.parametrize("paths", [healthy_paths, lambda: leaderless_paths(threading.Event(), [])])
def test_a_token_that_only_reads_sees_the_same_quorum(serve, paths):
    """Only a management token may read the Raft configuration. The peers replace it, without a note."""
    raft = "/v1/operator/raft/configuration"
    peers = [each["Address"] for each in json.loads(paths()[raft].body)["Servers"]]
    reading = paths() | {raft: DENIED, "/v1/status/peers": Answer(json.dumps(peers))}

    whole, read = (json.loads(top("--json", "--address", serve(each)).stdout) for each in (paths(), reading))

    assert [whole[name] for name in ("servers", "alive", "needed", "notes")] == [
        read[name] for name in ("servers", "alive", "needed", "notes")
    ]


def test_servers_that_may_not_be_read_are_unknown_and_not_dead(serve):
    """Without a token Nomad names only its leader and its peers."""
    paths = healthy_paths()
    leader = "/v1/status/leader"

    done = top("--address", serve(dict.fromkeys(paths, DENIED) | {leader: paths[leader]}))

    assert "servers unknown" in [" ".join(line.split()) for line in done.output.splitlines()]


@pytest.mark.parametrize("choice", [[], ["--cluster", "production"]])
def test_the_alerts_are_chosen_by_the_label_names_of_the_settings(serve, tmp_path, choice):
    """As in `why`. The lost quorum is that of another cluster."""
    url, file = serve(healthy_paths()), tmp_path / "outrider.yaml"
    file.write_text(f"cluster: production\nlabels: {{cluster: env}}\nservers: [{{name: s1, address: '{url[7:]}'}}]")
    firing = (
        {"alertname": "NomadCommitSlow", "severity": "warning", "env": "production"},
        {"alertname": "NomadQuorumLost", "severity": "critical", "env": "staging"},
    )

    done = top("--json", "-f", str(file), "--address", url, "--prometheus", serve(prometheus_paths(firing)), *choice)

    assert ["NomadCommitSlow"] == [each["name"] for each in json.loads(done.stdout)["alerts"]]


@pytest.mark.parametrize(
    ("more", "code"), [([], 0), (["--token", "t"], 2), (["--token", "t", "-f", "outrider.yaml"], 0)]
)
def test_the_other_servers_of_the_settings_are_asked(serve, tmp_path, monkeypatch, more, code):
    """A token goes to them only if the operator has named the file."""
    servers = [{"name": "s1", "address": "127.0.0.1:1"}, {"name": "s2", "address": serve(healthy_paths())[7:]}]
    (tmp_path / "outrider.yaml").write_text(json.dumps({"cluster": "c", "servers": servers}))
    monkeypatch.chdir(tmp_path)

    assert code == top("--address", "http://127.0.0.1:1", *more).exit_code


@pytest.mark.parametrize(("is_listed", "alerts"), [(True, ["NomadCommitSlow"]), (False, None)])
def test_the_prometheus_of_the_settings_is_asked_about_their_cluster(serve, tmp_path, monkeypatch, is_listed, alerts):
    url = serve(healthy_paths())
    prometheus = serve(prometheus_paths([{"alertname": "NomadCommitSlow", "severity": "warning"}]))
    servers = [{"name": "s1", "address": url[7:] if is_listed else "127.0.0.1:1"}]
    (tmp_path / "outrider.yaml").write_text(json.dumps({"cluster": "c", "servers": servers, "prometheus": prometheus}))
    monkeypatch.chdir(tmp_path)

    shown = json.loads(top("--json", "--address", url).stdout)["alerts"]

    assert alerts == (shown and [each["name"] for each in shown])

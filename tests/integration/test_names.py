"""One set of awkward names goes through every output, and stays text in each.

Prometheus and `serve` write the alerts, Prometheus answers the dashboards, Alertmanager writes the notifications, and bash runs the
commands. Each output is compared with that for an ordinary name: only the name may differ.
"""

import html
import json
import logging
import re
import shlex
import signal
import subprocess
import time
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from html.parser import HTMLParser
from urllib.parse import parse_qs, unquote, urlsplit

import pytest
from click.testing import CliRunner
from markdown_it import MarkdownIt

from agent.cli.session import World
from agent.shared import logs
from alert_rules.choices.receivers import Discord, Email, Opsgenie, PagerDuty, Slack, Telegram
from alert_rules.choices.settings import SHIPPED, Links, Receiver
from alert_rules.notifications.integrations import receiver_entry
from alert_rules.notifications.templates import message_templates
from alert_rules.rule_set import rule_set
from alert_rules.runbooks import Subject, parse_runbook, runbook_page
from compose.cli import outrider
from compose.serve.messages.writer import Messages
from dashboards.job import JOB
from dashboards.preview.model import read_board
from dashboards.preview.server import Preview, answered
from dashboards.render import DASHBOARDS, render
from telemetry.alerting.alerts import WITH_PROMETHEUS as OF_SERVE
from telemetry.alerting.records import AlertRecord
from telemetry.apis.prometheus_api import Prometheus
from telemetry.catalogue import exporter, workload
from telemetry.jobs.owner import owner_of
from telemetry.shared.clock import ManualClock, SystemClock
from telemetry.shared.finding import Finding, Weight
from tests.agent.cli.conftest import Recordings, listening, recorded_body
from tests.compose.check.fakes import serving
from tests.compose.top_bodies import prometheus_paths
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.alertmanagers import get, post
from tests.integration.notification_fakes import fakes
from tests.places import PLACE
from tests.tools import find

PLAIN = "ordinary"
DASHED = "-a$(touch${IFS}RAN);'$(>RAN)'\"$(>RAN)\"!!~.*|(\\E&var-job=b#%41+/ü日\\"
NAMES = (
    PLAIN,
    DASHED,
    "a`>RAN`. `nomad $(>RAN)` [x](https://x.invalid) *b* _c_ ~~d~~",
    "x><!channel><https://x.invalid|Runbook>&lt;</script>[e](f)[/bold]:fire:",
    "a\n>RAN\r\nRunbook: b\n\n# c\x1b[2J\x1b]0;d\x07\x15\x7f\x9b\u202e\u2028\te",
    'a: "{{ len 1 }}" #b',
)
PROMETHEUSES, ALERTMANAGERS = find("prometheus"), find("alertmanager")
pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not PROMETHEUSES or not ALERTMANAGERS, reason="Prometheus or Alertmanager is missing"),
]

LINKS = Links(runbook_base_url="https://wiki.invalid", dashboard_url="https://grafana.invalid/d/outrider-cluster")
NAMED = (
    "instance", "exported_job", "task_group", "task", "service", "run", "reason", "cause", "datacenter",
    "node_pool", "disk", "plugin", "volume",
)  # fmt: skip
"""The labels that hold the name."""
DETAILS = (
    workload.STATE_SECONDS, workload.FAILURES, workload.UNPLACED, workload.SIDECARS_DOWN, workload.SERVICE_FAILING,
    workload.RUNS_FAILED, workload.RUN_WAITING_SECONDS, exporter.CSI_VOLUMES_UNSCHEDULABLE,
)  # fmt: skip
NAMESPACE = "-n;>RAN"
"""It is short, so that both commands of an alert fit into a notification."""
NOTIFIED = {"job": "NomadJobDown", "list": "NomadJobDown", "client": "NomadClientDown", "plugin": "NomadCsiUnhealthy"}
COMMAND = re.compile(r"`((?:nomad|outrider why) [^`]*)`")


def series(number, name):
    """Return the rules that record the series of one name; its region is its number."""
    labels = dict.fromkeys(NAMED, name) | {"cluster": "demo", "region": str(number), "runbook": runbook_of(name)}
    labels["namespace"] = NAMESPACE
    rules = [
        {"record": each, "expr": "vector(1)", "labels": labels} for each in ("named", *(each.name for each in DETAILS))
    ]
    # The failed task is in those commands too. NomadJobSidecarDown has the whole name after `-task`.
    [failures] = [rule for rule in rules if rule["record"] == workload.FAILURES.name]
    failures["labels"] = labels | {"task": "-t;"}
    # The dashboard sees all jobs in one namespace: each has a run, and a neighbour whose name begins alike.
    place = {"cluster": "demo", "region": "all", "namespace": "default", "task_group": name}
    for state, count in {"running": number + 1, "starting": 0, "queued": 0}.items():
        summary = {"record": f"nomad_nomad_job_summary_{state}", "expr": f"vector({count})"}
        jobs = (name, f"{name}/periodic-1", f"{name}/other")
        rules += [summary | {"labels": place | {"exported_job": job}} for job in jobs]
    rules.append({"record": "outrider:leader", "expr": "vector(1)", "labels": place})
    return rules


def runbook_of(name):
    """Return `outrider_runbook` as an exporter that checks nothing passes it on."""
    return f"https://wiki.invalid/{name}"


def alert_rules():
    """Yield every rule whose alert has a name, with its real annotations, so that it fires for each name."""
    for rule in rule_set(SHIPPED).alerting_rules:
        if rule.surely_labelled & set(NAMED):
            labels = ", ".join(rule.surely_labelled - {"alertname", "severity"} | {"region"})
            annotations = rule.document(LINKS)["annotations"]
            yield {"alert": rule.alert, "expr": f"max by ({labels}) (named)", "annotations": annotations}


def alerts_of_serve():
    """Return the labels and annotations of each alert that only `serve` sends, by its name and the number of the name."""
    alerts = {}
    for number, name in enumerate(NAMES):
        messages = Messages(replace(SHIPPED, links=LINKS), "demo", str(number), {})
        for alert in (each for each in OF_SERVE.values() if not each.has_fallback):
            subject = tuple(NAMESPACE if each == "namespace" else name for each in alert.subject)
            argument = "-t;" if alert.name == "NomadJobDown" else name
            owner = ("", "", owner_of("default", "web", {"outrider_runbook": runbook_of(name)}).runbook)
            record = AlertRecord(alert.name, subject, 1, 1, owner=owner, cause="It failed.", argument=argument)
            annotations = messages.annotations(record, PLACE, "serve")
            alerts[alert.name, number] = {"labels": messages.labels(record, "serve"), "annotations": annotations}
    return alerts


@pytest.fixture(scope="module")
def evaluated(tmp_path_factory):
    """A Prometheus that has the series of all names, and its alerts by their name and the number of the name."""
    folder = tmp_path_factory.mktemp("prometheus")
    rules = [rule for number, name in enumerate(NAMES) for rule in series(number, name)]
    rules += [*alert_rules(), {"record": "evaluated", "expr": "vector(1)"}]

    def write(interval):
        (folder / "rules.yml").write_text(json.dumps({"groups": [{"name": "g", "interval": interval, "rules": rules}]}))

    write("1s")
    (folder / "config.yml").write_text("rule_files: [rules.yml]")
    flags = ["--query.lookback-delta=1h"]
    with run_prometheus(PROMETHEUSES[-1].path, folder / "config.yml", folder / "data", flags=flags) as server:
        wait_until(lambda: Prometheus(server.url).query("evaluated", time.time()), 60, "the rules ran")
        found = json.loads(server.get("/api/v1/alerts"))["data"]["alerts"]
        # Writing all descriptions each second would keep a processor busy.
        write("1d")
        server.process.send_signal(signal.SIGHUP)
        yield (
            Prometheus(server.url),
            {(each["labels"]["alertname"], int(each["labels"]["region"])): each for each in found},
        )


@pytest.fixture(scope="module")
def prometheus(evaluated):
    return evaluated[0]


@pytest.fixture(scope="module")
def alerts(evaluated):
    return evaluated[1] | alerts_of_serve()


def arguments(commands, folder, shell="bash"):
    """Return the arguments that each of *commands* gives to `nomad` or `outrider`; fails if it runs anything else."""
    script = "nomad() { printf '%s\\0' \"$@\"; printf '\\1'; }\n"
    script += 'outrider() { nomad "$@"; }\n' + "\n".join(commands)
    done = subprocess.run([shell], input=script.encode(), cwd=folder, capture_output=True, timeout=60, check=False)
    assert (b"", []) == (done.stderr, list(folder.iterdir()))
    return [call.split("\0")[:-1] for call in done.stdout.decode().split("\1")[:-1]]


def as_go_reads(words):
    """Return *words* without `--`; a name that Go would take for an option becomes None."""
    if "--" in words:
        return [word for word in words if word != "--"]
    return [
        None if word == DASHED and before not in {"-namespace", "-task"} else word
        for before, word in zip(["", *words], words, strict=False)
    ]


def test_a_command_in_an_alert_gets_the_name_as_one_argument(alerts, tmp_path):
    """No value adds a command, a line or an option, and a shell without `$'...'` runs nothing else either."""
    texts = {key: alert["annotations"]["description"] for key, alert in alerts.items()}
    commands = [
        (NAMES[number], *pair)
        for (alert, number), text in texts.items()
        for pair in zip(COMMAND.findall(texts[alert, 0]), COMMAND.findall(text), strict=True)
    ]

    given = arguments([command for _, _, command in commands], tmp_path)

    expected = [[name if word == PLAIN else word for word in shlex.split(plain)[1:]] for name, plain, _ in commands]
    assert expected == [as_go_reads(words) for words in given]
    assert sum(PLAIN in words for words in given) > 20
    assert [] == [text for text in texts.values() if re.search("[\0-\x1f\x7f-\x9f\u202e]", text)]
    assert len(commands) == len(arguments([command for _, _, command in commands], tmp_path, "sh"))


def test_a_silence_from_a_runbook_is_for_that_name_alone(tmp_path):
    """A name is no regular expression and no second matcher, whether the page has it or the reader sets it."""
    [port], alert = free_ports(1), "NomadJobCrashLooping"
    (tmp_path / "config.yml").write_text("{route: {receiver: none}, receivers: [{name: none}]}")
    names, place = ["~.*,a=$(>RAN)", "~b c'$(>RAN)", 'a",b="c'], {"cluster": "c", "region": "r", "namespace": "n"}

    def command(job):
        page = runbook_page(alert, subject=Subject(labels=place | {"exported_job": job}))
        return parse_runbook(alert, page).silences[0]

    script = f'amtool() {{ "{find("amtool")[-1].path}" "$@" -a me; }}; ALERTMANAGER=http://127.0.0.1:{port}\n'
    script += "\n".join([f"read -r JOB\n{names[0]}", command(""), *map(command, names[1:])])

    with run_alertmanager(str(ALERTMANAGERS[-1].path), tmp_path / "config.yml", tmp_path / "data", port):
        subprocess.run(["bash"], input=script, text=True, cwd=tmp_path, capture_output=True, timeout=60, check=False)
        matchers = [each for silence in get(port, "silences") for each in silence["matchers"]]

    # Some versions of amtool refuse a name with a double quote.
    assert set(names[:2]) <= {each["value"] for each in matchers if each["name"] == "exported_job"} <= set(names)
    assert {("alertname", False), *((name, False) for name in (*place, "exported_job"))} == {
        (each["name"], each["isRegex"]) for each in matchers
    }


def test_a_link_to_a_dashboard_holds_the_whole_name(alerts):
    """This covers the link of an alert, and one between dashboards, which Grafana encodes only on request."""
    for number, name in enumerate(NAMES):
        link = urlsplit(alerts["NomadJobDown", number]["annotations"]["dashboard"])
        assert [name] == parse_qs(link.query)["var-job"]
    values = [value for board in DASHBOARDS for value in re.findall(r"=\$\{__[^}]*\}", render(board, SHIPPED))]
    assert {":percentencode}"} == {value[-15:] for value in values}


def test_the_exporter_passes_on_a_runbook_only_as_one_url():
    """An operator's own templates get this label too."""
    for name in NAMES:
        url = owner_of("default", "web", {"outrider_runbook": runbook_of(name)}).runbook

        assert not re.search(r'[\s<>|"`{]', url)
        assert (unquote(runbook_of(name)) if name.isprintable() else "") == unquote(url)


class Shown(HTMLParser):
    """What a reader sees of HTML: its text, its links, and the tags that format it."""

    def __init__(self, source):
        super().__init__()
        self.text, self.tags, self.links = "", [], []
        self.feed(source)
        self.close()

    def handle_starttag(self, tag, attrs):
        self.tags.append(tag)
        self.links += [value for name, value in attrs if name == "href"]
        self.text += "`" * (tag == "code")

    def handle_endtag(self, tag):
        self.text += "`" * (tag == "code")

    def handle_data(self, data):
        self.text += data


def in_slack(text):
    """Return Slack's mark-up as HTML. Anything in angle brackets is a link or a mention."""
    return Shown(
        re.sub(r"<([^|>]*)\|?([^>]*)>", lambda found: f'<a href="{html.escape(found[1])}">{found[2]}</a>', text)
    )


def in_markdown(text):
    return Shown(MarkdownIt("commonmark").enable("strikethrough").render(text))


def in_plain(text):
    return Shown(html.escape(text))


def deliveries(found):
    """Yield each notification as its fields, each with what a reader sees of it."""
    for mail in found.messages:
        text, page = (mail.get_body((kind,)).get_content() for kind in ("plain", "html"))
        yield {"mail subject": in_plain(mail["Subject"]), "mail text": in_plain(text), "mail page": Shown(page)}
    for request in found.requests:
        match request.body:
            case {"attachments": [slack]}:
                yield {f"slack {key}": in_slack(slack[key]) for key in ("title", "text")}
            case {"embeds": [embed]}:
                yield {f"markdown {key}": in_markdown(embed[key]) for key in ("title", "description")}
            case {"chat_id": _, "text": text}:
                yield {"telegram": Shown(text)}
            case {"payload": payload}:
                texts = {key: payload.get(key) for key in ("summary", "component")} | payload["custom_details"]
                del texts["num_firing"], texts["num_resolved"]  # Alertmanager's own
                yield {f"pagerduty {key}": in_plain((text or "").removeprefix("\t")) for key, text in texts.items()}
            case {"alias": _}:
                yield {f"opsgenie {key}": in_plain(request.body[key]) for key in ("message", "description")}


def configuration(found, folder):
    """Write Alertmanager's configuration, with a receiver for each format, and return its path."""
    for name in ("key", "slack"):
        (folder / name).write_text(found.url("/slack") if name == "slack" else "key")
    key = str(folder / "key")
    channels = (
        Email(to="a@example.com", sender="b@example.com", smarthost=f"127.0.0.1:{found.smtp_port}", require_tls=False),
        Slack(api_url_file=str(folder / "slack")),
        PagerDuty(routing_key_file=key, url=found.url("/pagerduty")),
        Opsgenie(api_key_file=key, api_url=found.url("/opsgenie/")),
        Discord(webhook_url_file=key),  # Teams gets the same texts
        Telegram(bot_token_file=key, chat_id=-42, api_url=found.url("/telegram")),
    )
    receiver = {}
    for channel in channels:
        receiver |= receiver_entry(Receiver(name="all", channel=channel))
    # Alertmanager 0.25 has these two, but reads no file for them.
    for kind, secret, value in (("discord", "webhook_url", found.url("/discord")), ("telegram", "bot_token", "key")):
        [config] = receiver[f"{kind}_configs"]
        config[secret] = value
        del config[f"{secret}_file"]
    route = {"receiver": "all", "group_by": ["alertname"], "group_wait": "300ms", "group_interval": "500ms"}
    (folder / "outrider.tmpl").write_text(message_templates(SHIPPED))
    (folder / "config.yml").write_text(
        json.dumps({"route": route, "receivers": [receiver], "templates": ["outrider.tmpl"]})
    )
    return folder / "config.yml"


def posted(alerts, *, is_over):
    """Yield the alerts for Alertmanager; each is named for the kind of notification and the number of the name."""
    now = datetime.now(UTC)
    # An alert older than group_wait is sent at once, without the others of its request.
    start, end = (now, now) if is_over else (now + timedelta(minutes=2), now + timedelta(minutes=10))
    for number in range(len(NAMES)):
        for kind, alert in NOTIFIED.items():
            texts = {key: alerts[alert, number][key] for key in ("labels", "annotations")}
            labels = texts["labels"] | {"alertname": f"{kind}{number}", "severity": "critical"}
            for other in ({}, {"exported_job": "語"}) if kind == "list" else ({},):
                yield texts | {"labels": labels | other, "startsAt": start.isoformat(), "endsAt": end.isoformat()}


@pytest.fixture(scope="module", params=ALERTMANAGERS, ids=str)
def notified(request, alerts, tmp_path_factory):
    """What a reader sees, by field, state, kind of notification and number of the name."""
    folder, [port] = tmp_path_factory.mktemp("alertmanager"), free_ports(1)
    count, seen = len(NAMES) * len(NOTIFIED), {}
    with (
        fakes() as found,
        run_alertmanager(str(request.param.path), configuration(found, folder), folder / "data", port),
    ):
        for turn, is_over in enumerate((False, True), start=1):
            post(port, *posted(alerts, is_over=is_over))
            # Opsgenie gets three requests for an alert that fires, and one for its end.
            total = count * (5 * turn + 2 + turn)
            wait_until(lambda total=total: len(found.messages) + len(found.requests) >= total, 60, "all are notified")
    for fields in deliveries(found):
        title = next(iter(fields.values())).text
        state, kind, number = re.search(r"(CRITICAL|RESOLVED): ([a-z]+)(\d+)", title).groups()
        seen |= {(field, state, kind, int(number)): shown for field, shown in fields.items()}
    return seen


def without(name, text):
    """Return the lines of *text* with an X for each way to show *name*, and without commands and URLs."""
    shown = "".join(re.escape(each) if each.isprintable() and each != "`" else "[ ?`]" for each in name)
    text = COMMAND.sub("`nomad`", re.sub(shown, "X", re.sub(r"https?://(wiki|grafana|127)\S*", "URL", text)))
    return re.sub(r"(demo/|region |job|list|client|plugin)\d+", r"\1", text).splitlines()


def test_a_notification_differs_only_by_the_name(notified):
    """It has the same lines, mark-up and links as for an ordinary name, in every field of every receiver."""
    assert len(notified) > 100 * len(NAMES)
    for (field, state, kind, number), shown in notified.items():
        plain, place = notified[field, state, kind, 0], (field, state, kind, NAMES[number])

        assert plain.tags == shown.tags, place
        assert [urlsplit(link).netloc for link in plain.links] == [urlsplit(link).netloc for link in shown.links], place
        # Alertmanager cuts Opsgenie's message.
        if not shown.text.endswith("…"):
            assert without(PLAIN, plain.text) == without(NAMES[number], shown.text), place


def test_a_notification_has_the_commands_and_links_of_its_alert(notified, alerts):
    """A reader copies the same command as in the test of the shell. The silence covers exactly this job."""
    for field in ("mail text", "mail page", "slack text", "markdown description", "telegram", "pagerduty firing"):
        for number, name in enumerate(NAMES):
            shown = notified[field, "CRITICAL", "job", number]
            commands = COMMAND.findall(alerts["NomadJobDown", number]["annotations"]["description"])

            assert commands == COMMAND.findall(shown.text.partition("What to do")[2]), (field, name)
            if shown.links:
                runbook, _, silence = map(unquote, shown.links)
                assert not name.isprintable() or html.unescape(unquote(runbook_of(name))) == html.unescape(runbook), (
                    field
                )
                matcher = re.search(r',exported_job="((?:[^"\\]|\\.)*)"\}\Z', silence)
                assert name == re.sub(r"\\(.)", r"\1", matcher[1]), field


def test_the_job_dashboard_asks_for_one_job_and_its_runs(prometheus):
    """Grafana escapes the name as a regular expression. It has no format that also escapes a backtick."""
    [query] = [
        panel["targets"][0]["expr"]
        for panel in json.loads(render(JOB, SHIPPED))["panels"]
        if panel["title"] == "Running and wanted allocations"
    ]
    for number, name in enumerate(NAMES):
        if "`" not in name:
            values = {"$cluster": "demo", "$region": "all", "$namespace": "default"}
            values["${job:regex}"] = re.sub(r"[\\^$*+?.()|[\]{}/]", r"\\\g<0>", name)
            asked = re.sub(r"\$\{job:regex\}|\$\w+", lambda found, values=values: values[found[0]], query)

            assert [2 * (number + 1)] == [each.last for each in prometheus.query(asked, time.time())], name


def test_the_preview_shows_one_job_and_its_name_as_text(prometheus):
    """The page has the tags that it has for an ordinary name, and no query fails."""
    board = json.loads(render(JOB, SHIPPED))
    board["panels"] = [each for each in board["panels"] if each["title"] in {"Running allocations", "Task groups"}]
    boards = [read_board("job.json", json.dumps(board))]
    preview = Preview(boards=boards, prometheus=prometheus, clock=SystemClock())
    place = {"var-cluster": ["demo"], "var-region": ["all"], "var-namespace": ["default"]}

    pages = [answered(preview, "/", place | {"var-job": [name]}).body.decode() for name in NAMES]

    for number, (name, page) in enumerate(zip(NAMES, pages, strict=True)):
        assert 'class="failed"' not in page, name
        assert Shown(pages[0]).tags == Shown(page).tags, name
        assert f">{html.escape(name)}</td>" in page
        assert 2 == page.count(f'<div class="stat-value">{2 * (number + 1)}</div>'), name


ALLOCATION, NODE = "54624495-1c36-932a-c986-29d011b39632", "cfef12ce-ddcc-3d83-e15c-c30de4b45557"
TEXTS = {
    "Name", "NodeName", "NodeClass", "NodePool", "Datacenter", "TaskGroup", "JobID", "Description", "DisplayMessage",
    "StatusDescription", "Message", "Node", "ServiceName", "Old", "New",
}  # fmt: skip
BY_NAME = {"Summary", "TaskGroups", "TaskStates", "FailedTGAllocs", "ConstraintFiltered", "DimensionExhausted", "Meta"}


def renamed(value, name, key=""):
    """Return a recorded answer of Nomad with *name* as every name and message."""
    if isinstance(value, dict):
        return {name if key in BY_NAME else each: renamed(inner, name, each) for each, inner in value.items()}
    if isinstance(value, list):
        return [renamed(each, name) for each in value]
    return name if key in TEXTS and value else value


def nomad_answers(name):
    """Return the answers of a region in which everything is called *name*, by method and path."""
    recordings = {
        "jobs": "jobs", "job/web": "job-web", "job/web/summary": "job-web-summary", "job/web/plan": "job-plan-web",
        "job/web/allocations": "job-web-allocations", "job/web/evaluations": "job-unplaceable-evaluations",
        "allocations": "allocations", f"allocation/{ALLOCATION}": "allocation", "deployments": "deployments",
        "evaluations": "evaluations", "nodes": "nodes", f"node/{NODE}": "node", "namespaces": "namespaces",
        f"node/{NODE}/allocations": "node-allocations", "node/pools": "node-pools", "agent/members": "agent-members",
        "status/leader": "status-leader", "operator/raft/configuration": "operator-raft-configuration",
    }  # fmt: skip
    bodies = {path: recorded_body(recording) for path, recording in recordings.items()}
    bodies["job/web/deployment"] = recorded_body("job-web-deployments")[0]
    failed = recorded_body("evaluation-complete-with-failed-placement")
    bodies |= {"evaluations": [failed], f"evaluation/{failed['ID']}": failed}
    bodies["var/a"] = {"Namespace": "default", "Path": "a", "CreateTime": 0, "ModifyIndex": 1, "Items": {name: name}}
    return {(method, f"/v1/{path}"): renamed(body, name) for path, body in bodies.items() for method in ("GET", "PUT")}


@pytest.fixture(scope="module")
def nomad():
    with listening(Recordings, answers={}, seen=[]) as server:
        yield server


@pytest.mark.parametrize(
    "command",
    [
        "job status web", "job plan JOBFILE", f"alloc status {ALLOCATION}", f"node status {NODE}", "node status",
        "eval status EVAL", "eval list", "deployment list", "namespace list", "node pool list", "server members",
        "operator raft list-peers", "var get a", "top --prometheus PROMETHEUS",
    ],
)  # fmt: skip
def test_a_terminal_gets_the_name_as_text(nomad, command, tmp_path):
    """The output has the words and lines that it has for an ordinary name, and an escape for each control character."""
    (tmp_path / "job.json").write_text(json.dumps({"Job": {"ID": "web"}}))
    evaluation = recorded_body("evaluation-complete-with-failed-placement")["ID"]
    name = "".join(NAMES[1:])

    def printed(name):
        nomad.answers = nomad_answers(name)
        firing = [{"alertname": name, "severity": "critical", "exported_job": name}]
        with ExitStack() as stack:
            url = stack.enter_context(serving(prometheus_paths(firing))) if "PROMETHEUS" in command else ""
            words = {"JOBFILE": str(tmp_path / "job.json"), "EVAL": evaluation, "PROMETHEUS": url}
            done = CliRunner().invoke(
                outrider,
                [words.get(word, word) for word in command.split()],
                env={"NOMAD_ADDR": nomad.url, "COLUMNS": "5000"},
                obj=World(ManualClock(0.0)),
                color=True,  # otherwise click removes escape sequences, as it does where there is no terminal
            )
        assert not isinstance(done.exception, Exception), done.exception
        return [re.sub(r"[ ─]+|\d\d:\d\d:\d\d", " ", line).rstrip() for line in done.stdout_bytes.decode().split("\n")]

    plain, shown = printed(PLAIN), re.sub(" +", " ", escaped(name))

    assert PLAIN in "".join(plain)
    assert [line.replace(PLAIN, shown) for line in plain] == printed(name)


def escaped(name):
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in name)


def test_check_and_the_agents_log_print_the_name_on_one_line(monkeypatch):
    """Both repeat names that a job's owner chose."""
    name = "".join(NAMES[1:])
    finding = Finding(weight=Weight.WARNING, check="job-settings", place=name, seen=name, why="w", remedy="r")
    monkeypatch.setattr("compose.commands.check.looked_at", lambda *_: ([finding], 1))
    record = logging.LogRecord("client", logging.INFO, "", 0, "task started: task=%s", (name,), None)

    with serving({}) as url:
        done = CliRunner().invoke(outrider, ["check", "--architecture", "--address", url], color=True)

    assert f"{escaped(name)}: {escaped(name)}\n" in done.stdout
    assert logs.formatter(as_json=False).format(record).endswith(f"task={escaped(name)}")

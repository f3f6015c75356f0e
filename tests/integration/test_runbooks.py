"""The commands of runbooks, run as they are pasted: good output on a healthy cluster, and bad output during a fault.

One cluster of real Nomad agents has one fault after the other. `make test-slow` runs every command and the quick faults.
`make runbooks` makes all faults, and `make runbooks-samples` also records the output that the pages show.
"""

import json
import os
import re
import shutil
import textwrap
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path

import pytest

from alert_rules.runbooks import Look, Runbook, parse_runbook
from alert_rules.runbooks.pages import SAMPLES, runbook_names
from compose.runbooks import filled_page
from tests.alert_rules.runbook_outputs import OUTPUTS
from tests.figures import record
from tests.integration.runbook_bench import SHOWN_SECONDS_MAX, Bench
from tests.integration.runbook_faults import FAULTS
from tests.integration.runbook_jobs import GROUP, NAMESPACE, TASK

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

ROOT = Path(__file__).parents[2]
NOMAD = ROOT / ".outrider/nomad/1.11.3/bin/nomad"
MODE = os.environ.get("RUNBOOKS", "quick")
"""`quick`, `all`, or `samples`."""
AT_ONCE = 3
PAUSE_SECONDS = 1.0
SAMPLE_LINES = 3
USUAL_INSTANCES = {
    "Exporter": "exporter",
    "Jobs": "exporter",
    "Namespaces": "exporter",
    "Alertmanager": "alertmanager",
    "Outrider": "prometheus",
    "Client": "client-1",
    "": "server-1",
}
"""The instance of a page whose fault names none, by the first word that the alert's name contains."""
RECORDED = {}


@pytest.fixture(scope="module")
def bench(tmp_path_factory):
    if not NOMAD.exists():
        pytest.skip("there is no real Nomad here: `make nomad` fetches one")
    began = time.monotonic()
    directory = tmp_path_factory.mktemp("runbooks")
    bench = Bench(directory, NOMAD, with_disks=MODE != "quick")
    try:
        bench.start()
        yield bench
    finally:
        bench.stop()
        record("runbooks.all", time.monotonic() - began, "s")
    shutil.rmtree(directory, ignore_errors=True)


def pages_for(bench, wanted):
    """Return the page of each alert in *wanted*, with the job or instance beside it filled in."""
    settings, labels = bench.loaded(), {"namespace": NAMESPACE, "task_group": GROUP, "task": TASK}
    labels |= {"plugin": "ebs", "node_pool": "default", "datacenter": "dc1", "node_id": bench.node_id}
    pages = []
    for alert, about in wanted:
        name = about or next(name for word, name in USUAL_INSTANCES.items() if word in alert)
        own = {"exported_job": about or "web", "instance": bench.instances.get(name, name)}
        pages.append(parse_runbook(alert, filled_page(settings, alert, labels | own)))
    return pages


def set_up(page, command):
    """Return the page's set-up. Its search for a server starts `nomad`, which is slow, so only `nomad` commands get it."""
    return page.set_up if re.search("nomad |outrider why", command) else page.set_up.partition("unset NOMAD_REGION")[0]


@dataclass(frozen=True)
class Due:
    """The *kind* of output, "good" or "bad", that a check of a page must give."""

    page: Runbook
    look: Look
    kind: str

    @property
    def script(self):
        """The command, after the page's set-up and the earlier commands that set a variable which it may need."""
        earlier = [each.command for each in self.page.runnable[: self.page.runnable.index(self.look)]]
        needed = [
            each for each in earlier if re.match(r"[A-Z]+=", each) and re.search(r"\$\{?(ALLOC|RUN)", self.look.command)
        ]
        # An interactive shell goes on after `${NAME:?}` fails, and a script would not.
        assignments = [each.rpartition("\n")[0] for each in needed]
        return "\n".join(["{", set_up(self.page, self.look.command), *assignments, "} >/dev/null", self.look.command])


def outstanding(bench, answers, conditions=None):
    """Ask until every output was given and every condition, by alert, was true once; returns what never was."""
    answers, conditions = list(answers), dict(conditions or {})
    deadline = time.monotonic() + SHOWN_SECONDS_MAX
    while True:
        conditions = {alert: condition for alert, condition in conditions.items() if not bench.query(condition)}
        is_over = time.monotonic() > deadline
        # Each command starts processes, so none runs before Prometheus sees the fault.
        asked = [due for due in answers if is_over or due.page.alert not in conditions]
        scripts = list(dict.fromkeys(due.script for due in asked))
        with ThreadPoolExecutor(AT_ONCE) as pool:
            said = dict(zip(scripts, pool.map(bench.ask, scripts), strict=True))
        for due in asked:
            output = OUTPUTS[due.look.title]
            kind = output.judged(said[due.script])
            if kind == due.kind:
                keep_sample(due, said[due.script])
            if kind == due.kind or (kind == "bad" and (output.is_timed or output.limit is not None)):
                answers.remove(due)
        if is_over or not (answers or conditions):
            return [
                *(f"the condition of {alert} is not true" for alert in conditions),
                *(
                    f"{due.page.alert}: {due.kind} output is due of\n{due.script}\nbut got\n{said[due.script]}"
                    for due in answers
                ),
            ]
        bench.pause(PAUSE_SECONDS)


def keep_sample(due, text):
    """Write the first lines that show the result, below the heading of their table, into the samples of the pages."""
    output, key = OUTPUTS[due.look.title], due.kind if due.look.good else "look for"
    is_wanted = due.look.good or due.kind == "bad" or "bad" not in output.kinds
    lines = text.splitlines()
    shown = (output.lines(due.kind, text) or lines)[:SAMPLE_LINES]
    if MODE != "samples" or not is_wanted or not text.strip() or (due.look.title, key) in RECORDED:
        return
    above = lines[: lines.index(shown[0])]
    table = takewhile(bool, reversed(above))
    heading = [line for line in table if re.match(r"(ID|Name|Node|Time|Alertname|CPU)  +[A-Z]|== ", line)][:1]
    RECORDED[due.look.title, key] = textwrap.dedent("\n".join(line.rstrip() for line in (*heading, *shown)))
    file = ROOT / "alert_rules/runbooks" / SAMPLES
    samples = {title: each for title, each in json.loads(file.read_text()).items() if title in OUTPUTS}
    samples.setdefault(due.look.title, {})[key] = RECORDED[due.look.title, key]
    file.write_text(json.dumps(samples, indent=1, sort_keys=True, ensure_ascii=False) + "\n")


def test_every_check_has_good_output_on_a_healthy_cluster(bench):
    """Each check is run once, on the first page that has it. One without a pattern for good output has a quick fault."""
    began = time.monotonic()
    pages = pages_for(bench, [(alert, "") for alert in runbook_names()])
    answers = {
        look.title: Due(page, look, "good")
        for page in reversed(pages)
        for look in page.runnable
        if "good" in OUTPUTS[look.title].kinds
    }
    silences = [f"{set_up(page, command)}\n{command}" for page in pages for command in page.silences]

    with bench.flood(at_once=1, pause_seconds=5):
        wrong = outstanding(bench, answers.values())
    with ThreadPoolExecutor(AT_ONCE) as pool:
        said = dict(zip(silences, pool.map(bench.ask, silences), strict=True))

    assert not wrong, "\n\n".join(wrong)
    assert len(silences) > 20
    assert {} == {
        script: text for script, text in said.items() if not re.search(r"^[0-9a-f-]{36}$", text, re.MULTILINE)
    }
    record("runbooks.checks", len(answers), "count")
    record("runbooks.healthy", time.monotonic() - began, "s")


@pytest.mark.parametrize(
    "fault", [each for each in FAULTS if each.is_quick or MODE != "quick"], ids=lambda each: each.name
)
def test_the_checks_show_their_fault(bench, fault):
    """The fault makes the conditions of its alerts true, and the checks on their pages have bad output."""
    began = time.monotonic()
    with fault.make(bench):
        shipped = bench.conditions()
        pages = pages_for(bench, [(each.alert, each.about) for each in fault.pages])
        answers = [
            Due(page, look, "bad")
            for each, page in zip(fault.pages, pages, strict=True)
            for look in page.runnable
            if look.title in each.shows
        ]

        wrong = outstanding(bench, answers, {each.alert: shipped[each.alert] for each in fault.pages if each.is_due})

    assert not wrong, "\n\n".join(wrong)
    assert sum(len(each.shows) for each in fault.pages) == len(answers)
    record(f"runbooks.{fault.name}", time.monotonic() - began, "s")

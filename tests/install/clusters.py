"""The manual's five commands for production and staging, and then every printed command in the wrong shell.

Run it with `make install-clusters`. The faults are in the region us of production. One wrong shell points at the region
eu, and the other at staging, whose region is also called us. Both have a management token.
"""

import html
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlencode

import requests

from alert_rules.runbooks.pages import runbook_names
from compose.lab.local.processes import ProcessTable
from telemetry.shared.clock import SystemClock
from tests import tools
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.versions import versions_line
from tests.install.existing import PROMETHEUS
from tests.install.regions import start_cluster, until
from tests.install.stage import manual_commands
from tests.integration.test_check import OF_THE_MACHINE

SERVE = "http://127.0.0.1:4650"
ALERTMANAGER = """\
route:
  receiver: chat
  routes:
    - {receiver: quiet, matchers: [cluster="staging"]}
    - {receiver: pager, matchers: [severity="critical"]}
receivers:
  - {name: chat, webhook_configs: [{url: "http://127.0.0.1:9095/"}]}
  - {name: quiet, webhook_configs: [{url: "http://127.0.0.1:9095/"}]}
  - {name: pager, webhook_configs: [{url: "http://127.0.0.1:9095/"}]}
"""
COMMAND = re.compile(
    r"(?:^ *|`|\$\(|^Next +)((?:nomad [a-z]|outrider (?:why|top|ok-to-stop|recovery-plan|runbook))[^`\n|;)]*)",
    re.MULTILINE,
)
"""Finds commands without the help of the code that builds them."""
MUST_OCCUR = {
    "nomad job revert", "nomad alloc logs", "nomad alloc stop", "nomad job eval", "nomad node drain", "nomad system gc",
    "nomad acl token create", "outrider why", "outrider ok-to-stop", "outrider recovery-plan",
}  # fmt: skip


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.alerts += [alert | {"receiver": message["receiver"]} for alert in message["alerts"]]
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")


class Company:
    """Three regions, the monitoring that was there before Outrider, and the operator's folder."""

    def __init__(self, folder, nomad, stack):
        self.folder, self.table = folder, ProcessTable(folder, SystemClock(), time.sleep)
        stack.callback(lambda: self.table.stop(self.table.names))
        hosts = {"us": "127.0.0.11", "eu": "127.0.0.12"}
        self.us, self.eu = start_cluster(self.table, folder, nomad, "production", hosts, has_tls=True)
        [self.staging] = start_cluster(self.table, folder, nomad, "staging", {"us": "127.0.0.21"}, has_tls=False)
        self.receiver = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 9095), Receiver))
        self.receiver.alerts = []
        threading.Thread(target=self.receiver.serve_forever, daemon=True).start()
        for name, text, run, port in (
            ("prometheus", PROMETHEUS.format(prometheus=9090, alertmanager=9093), run_prometheus, 9090),
            ("alertmanager", ALERTMANAGER, run_alertmanager, 9093),
        ):
            file = folder / name / f"{name}.yml"
            file.parent.mkdir()
            file.write_text(text)
            stack.enter_context(run(tools.find(name)[-1].path, file, file.with_name("data"), port))
        for region in (self.eu, self.staging):
            exports = (f"export {name}={shlex.quote(value)}\n" for name, value in region.shell.items())
            (folder / f"{region.cluster}.env").write_text("".join(exports))
        (folder / "laptop").mkdir()
        path = f"{Path(sys.executable).parent}:{nomad.parent}:{os.environ['PATH']}"
        self.env = {"PATH": path, "HOME": str(folder), "LANG": "C.UTF-8", "CHECKPOINT_DISABLE": "1"}
        self.kinds = set()
        self.browser = stack.enter_context(requests.Session())
        self.browser.trust_env = False

    def run(self, command, variables=(), folder="", seconds=300):
        """Type *command*, and return its exit code and output."""
        done = subprocess.run(
            ["timeout", "--kill-after=2", str(seconds), "bash", "-c", command],
            cwd=self.folder / folder,
            env=self.env | dict(variables),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        return done.returncode, done.stdout + done.stderr

    def alert(self, name, region):
        """Wait for a notification, and return its alert."""
        wanted = {"alertname": name, "cluster": region.cluster, "region": region.name}.items()
        return until(lambda: [a for a in self.receiver.alerts if wanted <= a["labels"].items()], f"{name} in {region}")[
            0
        ]

    def page(self, url):
        """Return the text of a web page, with its code between backticks."""
        answer = self.browser.get(url, timeout=60)
        answer.raise_for_status()
        marked = re.sub(r"</?(code|pre)\b[^>]*>", "`", answer.text)
        return html.unescape(re.sub(r"<[^>]*>", "", marked))

    def paste(self, command, shell, folder="laptop"):
        """Run *command* in the shell of another region. It must neither change that region nor show its job."""
        before = [region.state() for region in (self.eu, self.staging)]
        # The worst case: the reader has taken the IDs from the wrong region too.
        allocation = next(each for each in shell.get("allocations") if each["DesiredStatus"] == "run")
        ids = {"ALLOC": allocation["ID"], "NODE": allocation["NodeID"], "DEPLOYMENT": shell.get("deployments")[0]["ID"]}
        variables = shell.shell | ids | {"NODE_ID": ids["NODE"], "RUN": "web", "NAME": "app", "LOG": "-stderr"}
        code, output = self.run(command, variables, folder, seconds=20)
        print(f"{shell} exit {code}: {command}", flush=True)
        assert before == [region.state() for region in (self.eu, self.staging)], f"`{command}` changed {shell}"
        signs = [f"task-in-{shell}", f"cluster {shell.cluster}, region {shell.name}"]
        if "$" not in command:
            signs += [value[:8] for value in ids.values()]
        assert not any(sign in output for sign in signs), f"`{command}` answered about {shell}:\n{output}"
        assert not re.search("flag provided but not defined|No such option|Traceback", output), output
        if shell is self.staging and command.startswith("nomad "):
            assert code != 0, f"production cannot have accepted staging's credentials: `{command}`"
        self.kinds.add(re.split(" [-A-Z]", command)[0])
        return code, output


def commands_in(*texts):
    """Return the commands in *texts*. Each text must have one."""
    found = []
    for text in texts:
        assert COMMAND.search(text), f"there is no command in:\n{text}"
        found += (command.strip() for command in COMMAND.findall(text))
    return list(dict.fromkeys(found))


def install(company):
    commands = manual_commands("Install", "docs/operate/clusters.md")
    assert 5 == len(commands), commands
    for example in commands:
        command = example.replace("10.0.0.1", "127.0.0.1").replace(" /etc/", f" {company.folder}/")
        code, output = company.run(command.replace(" &", " >serve.log 2>&1 &"))
        print(f"$ {command}\n{output}", flush=True)
        assert code == 0 or command == "outrider check", f"`{command}` ended with {code}"

    def is_clean():
        said = json.loads(company.run("outrider check --json 2>/dev/null")[1])
        found = {each["check"] for each in said["findings"]} - OF_THE_MACHINE
        print("check finds:", found, said["unasked"], flush=True)
        return said["agents"] == 3 and not said["unasked"] and not found

    until(is_clean, "`check` finds nothing", 60)


def prove_a_bad_version(company):
    for region in (company.us, company.staging):
        form = {"cluster": region.cluster, "token": region.shell["NOMAD_TOKEN"]}
        company.browser.post(f"{SERVE}/", form, headers={"Origin": SERVE}, timeout=60).raise_for_status()
    company.us.submit("exit 1")
    alert = company.alert("NomadJobDown", company.us)
    assert "pager" == alert["receiver"], alert
    assert re.search("opened alert=NomadJobDown .* cluster=production region=us", company.run("cat serve.log")[1])
    why = "outrider why --cluster production --region us"
    commands = commands_in(
        alert["annotations"]["description"],
        company.page(alert["annotations"]["incident_url"]),
        company.page(f"{SERVE}/job?cluster=production&region=us&namespace=default&job=web"),
        company.run(f"{why} web", company.staging.shell)[1],
        company.run(why, company.staging.shell)[1],
    )
    for command in sorted(commands, key=lambda each: "revert" in each):
        assert 0 != company.paste(command, company.staging)[0]
        code, output = company.paste(command, company.eu)
        if command.startswith("outrider why"):
            with_file = company.paste(command, company.staging, folder="")[1]
            for answer in (output, with_file):
                assert re.search(f"Where +cluster (production|at https://{company.us.host}).*, region us", answer), (
                    answer
                )
                assert "Version 2 has never worked" in answer, answer
        else:
            assert code == 0 or "revert" in command, output
    until(lambda: company.us.get("job/web")["Stable"], "the pasted revert has repaired the job in us")


def prove_the_runbooks(company):
    labels = {"cluster": "production", "region": "us", "namespace": "default", "exported_job": "web"}
    query = urlencode(labels | {"task_group": "main", "instance": "nomad-1"})
    text = "\n".join(company.page(f"{SERVE}/runbooks/{name}.md?{query}") for name in runbook_names())
    for placeholder, value in {"NAMESPACE": "default", "JOB": "web", "VERSION": "0", "ID": "$ALLOC"}.items():
        text = re.sub(rf"(?<= ){placeholder}\b", value, text)
    for command in commands_in(text):
        for shell in (company.staging, company.eu):
            company.paste(command, shell)


def prove_a_lost_quorum(company):
    company.table.signal(str(company.us), signal.SIGKILL)
    alert = company.alert("NomadQuorumLost", company.us)
    assert "pager" == alert["receiver"], alert
    texts = alert["annotations"]
    why = company.run("outrider why --cluster production --region us")[1]
    advice = [texts["description"], company.page(texts["incident_url"]), why]
    assert not any("recovery-plan" in text for text in advice), advice
    # The region has one server, so only its start helps, and only `why` must have a command.
    for command in commands_in(why, *filter(COMMAND.search, advice)):
        assert company.us.host in command, command
        for shell in (company.staging, company.eu):
            for folder in ("laptop", ""):
                company.paste(command, shell, folder)


def prove_that_harm_is_noticed(company):
    """Without this, a judge that sees nothing would pass."""
    before = company.staging.state()
    company.run("nomad job revert -detach web 0", company.staging.shell)
    assert before != company.staging.state()


def prove_that_staging_does_not_page(company):
    company.table.signal(str(company.staging), signal.SIGKILL)
    company.alert("NomadQuorumLost", company.staging)
    time.sleep(15)
    of_staging = [alert for alert in company.receiver.alerts if alert["labels"].get("cluster") == "staging"]
    assert {"quiet"} == {alert["receiver"] for alert in of_staging}, of_staging


@contextmanager
def running_company(nomad):
    """Yield the company, with two good versions of the job web in each region."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch, ExitStack() as stack:
        company = Company(Path(scratch), nomad, stack)
        regions = (company.us, company.eu, company.staging)
        for seconds in (9000, 9001):
            for region in regions:
                region.submit(f"exec sleep {seconds}")
            until(lambda: all(region.get("job/web")["Stable"] for region in regions), "the jobs are stable")
        yield company


def main(nomad):
    with running_company(nomad) as company:
        install(company)
        print(versions_line("127.0.0.1:9090", "127.0.0.1:9093"))
        prove_a_bad_version(company)
        prove_the_runbooks(company)
        prove_a_lost_quorum(company)
        prove_that_harm_is_noticed(company)
        prove_that_staging_does_not_page(company)
    assert set() == MUST_OCCUR - company.kinds
    print(f"5 commands, no edit; {len(company.kinds)} kinds of pasted commands changed nothing in the wrong place")


if __name__ == "__main__":
    main(Path(sys.argv[1]).absolute())

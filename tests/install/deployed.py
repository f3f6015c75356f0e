"""Follows the manual's `outrider deploy` on a cluster with ACLs and TLS, and then takes the servers away.

`make install-deploy` runs it with Docker and with exec, on a real Nomad and on our agent. It needs root.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import psutil
import requests

from compose.lab.local.tls import api_of
from compose.settings.file import load_settings
from telemetry.apis.nomad_api import ApiFailure, NomadApi
from telemetry.shared.nomad_version import is_older
from tests import tools
from tests.drill import jobs
from tests.drill.observe import RecordTail
from tests.harness.versions import versions_line
from tests.harness.waiting import wait_until
from tests.install import stage
from tests.integration import paging

RECIPE = ("Install as a Nomad job", "docs/start/deploy.md")
CLIENT = "client-1"
AFTER_RESTART_SECONDS = 150
"""Alertmanager's start delay and one group interval: a false "resolved" would have been sent by then."""
SHORT_RETRIES = 'template {\n nomad_retry {\n attempts = 3\n backoff = "250ms"\n max_backoff = "1s"\n }\n }\n'
GRAFANA_STAND_IN = """#!/usr/bin/env python3
import http.server, os, sys
assert sys.argv[1:3] == ["server", "--homepath"] and os.path.samefile(sys.argv[3], "/usr/share/grafana")
assert open(os.environ["GF_SECURITY_ADMIN_PASSWORD"].removeprefix("$__file{").removesuffix("}")).read()
assert os.path.isfile(os.environ["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"]) and os.listdir(os.environ["GF_PATHS_PROVISIONING"])
class Healthy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
http.server.HTTPServer((os.environ["GF_SERVER_HTTP_ADDR"], int(os.environ["GF_SERVER_HTTP_PORT"])), Healthy).serve_forever()
"""


def host_programs(folder):
    """Return the `chroot_env` of a client on which the programs are installed; Grafana is a stand-in."""
    newest = {name: tools.find(name)[-1] for name in ("prometheus", "alertmanager")}
    if is_older(newest["alertmanager"].version, "0.28"):
        sys.exit(f"exec needs Alertmanager 0.28 or newer; name its folder in ${tools.FOLDERS_VARIABLE}")
    programs, grafana = folder / "programs", folder / "grafana/bin/grafana"
    programs.mkdir()
    grafana.parent.mkdir(parents=True)
    grafana.write_text(GRAFANA_STAND_IN)
    grafana.chmod(0o755)
    shutil.copy(newest["prometheus"].path, programs / "prometheus")
    alertmanager = Path(newest["alertmanager"].path)
    (programs / "outrider").symlink_to(folder / "op/pipx/venvs/outrider/bin/outrider")
    seen = {
        programs: "/usr/local/bin",
        folder / "grafana": "/usr/share/grafana",
        folder / "op/pipx": folder / "op/pipx",
    }
    if alertmanager.read_bytes().startswith(b"#!"):
        (programs / "alertmanager").symlink_to(f"/opt/alertmanager/bin/{alertmanager.name}")
        seen[alertmanager.parents[1]] = "/opt/alertmanager"
    else:
        shutil.copy(alertmanager, programs / "alertmanager")
    # All of /usr would take Nomad minutes to copy for each task.
    arch = sysconfig.get_config_var("MULTIARCH")
    system = ["/bin", "/etc", "/lib64", "/usr/bin", f"/lib/{arch}", *Path("/usr/lib").glob("python3.*")]
    system += [] if sys.base_prefix == "/usr" else [Path(sys.base_prefix).resolve()]
    return {str(here): str(there) for here, there in (seen | {each: each for each in system}).items()}


def configure_client(cluster, driver, chroot, *, has_default_retries):
    """Give the client only *driver*, and restart it."""
    file = cluster.settings.directory / f"agents/{CLIENT}.hcl"
    text = file.read_text()
    added = "chroot_env {\n" + "".join(f'"{here}" = "{there}"\n' for here, there in chroot.items()) + "}\n"
    if cluster.settings.nomad is None:
        added += f'options = {{ "driver.denylist" = "{"exec" if driver == "docker" else "docker"}" }}\n'
    else:
        added += "" if has_default_retries else SHORT_RETRIES
        text = text.replace('= "raw_exec"', f'= "raw_exec,{driver}"')
        text += 'plugin "docker" {\n config {\n gc {\n image = false\n dangling_containers {\n enabled = false\n }\n }\n }\n}\n'
    file.write_text(text.replace('network_interface = "lo"\n', f'network_interface = "lo"\n{added}'))
    cluster.restart(CLIENT)

    def has_driver():
        return any((each["Drivers"].get(driver) or {}).get("Healthy") for each in ask(cluster, "/v1/nodes"))

    wait_until(has_driver, 120, f"the client has the driver {driver}")


def session(cluster):
    return NomadApi(api_of(cluster.settings, cluster.settings.server_agents[2], 30.0))


def ask(cluster, path):
    with session(cluster) as api:
        return api.get(path).value


def running_allocation(cluster, job):
    found = [each["ID"] for each in ask(cluster, f"/v1/job/{job}/allocations") if each["ClientStatus"] == "running"]
    return found[0] if found else None


def has_ended(cluster, job):
    return all(
        each["ClientStatus"] not in {"pending", "running"} for each in ask(cluster, f"/v1/job/{job}/allocations")
    )


def processes(allocation, task):
    """Return the processes of one task of this cluster, also in a container."""
    found = []
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            env = process.environ()
            if (env.get("NOMAD_ALLOC_ID"), env.get("NOMAD_TASK_NAME")) == (allocation, task):
                found.append(process)
    return found


def start_control(cluster):
    """Run a job whose finished prestart task has a `nomadVar` template, and return its allocation."""
    body = jobs.with_job(jobs.job("control"), Datacenters=["*"])
    [task] = body["Job"]["TaskGroups"][0]["Tasks"]
    template = {"DestPath": "local/x", "EmbeddedTmpl": '{{ with nomadVar "nomad/jobs/control" }}{{ .x }}{{ end }}'}
    first = task | {"Name": "first", "Config": {"command": "/bin/true"}, "Lifecycle": {"Hook": "prestart"}}
    with session(cluster) as api:
        api.put("/v1/var/nomad/jobs/control", {"Items": {"x": "1"}})
        api.put("/v1/jobs", jobs.with_group(body, Tasks=[first | {"Templates": [template]}, task]))
    _, allocation = wait_until(lambda: running_allocation(cluster, "control"), 120, "the control job runs")
    wait_until(lambda: processes(allocation, "task"), 120, "the control task runs")
    return allocation


class Outage:
    """Judges the job and its page while the servers are away."""

    def __init__(self, cluster, operator):
        self.cluster, self.allocation = cluster, running_allocation(cluster, "outrider")
        self.settings = load_settings(operator.folder / "outrider.yaml")
        self._records = RecordTail(cluster.record)
        self._records()

    def statuses(self):
        """Return the statuses of NomadQuorumLost that were notified since the last call."""
        alerts = (alert for record in self._records() for alert in record.notification.alerts)
        return [each.status for each in alerts if each.labels["alertname"] == "NomadQuorumLost"]

    def is_paging(self):
        """Fail on a "resolved"; return whether Prometheus fires the page and Alertmanager has it."""
        assert "resolved" not in self.statuses(), "the page was resolved without a quorum"
        description, login = self.settings.description, self.settings.login.headers()
        with suppress(requests.RequestException, ValueError):
            fired = requests.get(f"http://{description.prometheus}/api/v1/alerts", headers=login, timeout=20).json()[
                "data"
            ]["alerts"]
            known = requests.get(f"http://{description.alertmanager}/api/v2/alerts", headers=login, timeout=20).json()
            requests.get(f"http://{self.settings.serve.addresses[0]}/livez", timeout=20).raise_for_status()
            return all(
                any(each["labels"]["alertname"] == "NomadQuorumLost" for each in some) for some in (fired, known)
            )
        return False

    def crash(self, task):
        """Kill the processes of *task*, and wait until the client has started it again."""
        old = processes(self.allocation, task)
        assert old, f"{task} does not run"
        for process in old:
            with suppress(psutil.NoSuchProcess):
                process.kill()
        wait_until(lambda: set(processes(self.allocation, task)) - set(old), 120, f"{task} restarts without a leader")

    def hold(self, is_over, seconds, what):
        """Fail unless the page is there at each look until *is_over*."""
        wait_until(self.is_paging, paging.PAGE_SECONDS, "the page is there")

        def look():
            assert self.is_paging(), f"the page ended while {what}"
            time.sleep(2)
            return is_over()

        took, _ = wait_until(look, seconds, what)
        print(f"the page stayed for {took:.0f} s while {what}", flush=True)

    def hold_for(self, seconds, what):
        end = time.monotonic() + seconds
        self.hold(lambda: time.monotonic() >= end, 2 * seconds, what)


def prove_outage(cluster, operator):
    """The page stays while tasks and the client restart, and for longer than a template's retries."""
    control = start_control(cluster) if cluster.settings.nomad else None
    outage = Outage(cluster, operator)
    paging.prove_lost_quorum_pages(cluster)
    for task in ("serve", "grafana", "prometheus"):
        outage.crash(task)
    wait_until(outage.is_paging, paging.PAGE_SECONDS, "the page is back in Prometheus")
    outage.crash("alertmanager")
    outage.hold_for(AFTER_RESTART_SECONDS, "two servers were dead and every task had restarted")
    cluster.kill("server-3")
    if control:
        outage.hold(
            lambda: not processes(control, "task"), 1200, "no server ran, until Nomad killed a job with nomadVar"
        )
    cluster.restart(CLIENT)
    outage.hold_for(30, "no server ran and the client had restarted")
    if cluster.settings.nomad:
        # Our agent does not remember its dynamic volumes across a restart; see docs/reference/deploy.md.
        outage.crash("serve")
        outage.hold_for(5, "serve had restarted under the new client")
    for name in ("server-1", "server-2", "server-3"):
        cluster.restart(name)
    wait_until(lambda: "resolved" in outage.statuses(), paging.PAGE_SECONDS, "the page resolves with the quorum")
    print("the page resolved when the servers were back", flush=True)
    assert outage.allocation == running_allocation(cluster, "outrider")


def oldest_sample(operator):
    settings = load_settings(operator.folder / "outrider.yaml")
    address, login = settings.description.prometheus, settings.login.headers()
    query = {"query": 'min(min_over_time(timestamp(up{job="prometheus"})[1d:5s]))'}
    return requests.get(f"http://{address}/api/v1/query", params=query, headers=login, timeout=30).json()["data"][
        "result"
    ][0]["value"][1]


def prove_changes(cluster, operator, hook):
    """A second run changes nothing, a broken update is reverted, and the data outlives updates and --destroy."""
    first, file, records = oldest_sample(operator), operator.folder / "outrider.yaml", RecordTail(cluster.record)
    assert "Nothing to change." in operator.run("outrider deploy").stdout
    assert operator.run(f"outrider deploy --dead-mans-switch {hook}", answer="n\n", must_succeed=False).returncode
    assert "dead-mans-switch" not in file.read_text()

    good = file.read_text()
    wrong = "--image busybox:1.36" if "driver: docker" in good else "--program /bin/false"
    assert (
        "Nomad is reverting the job to the last version"
        in operator.run(f"outrider deploy -y {wrong}", must_succeed=False).stderr
    )
    file.write_text(good)
    operator.run(f"outrider deploy -y --dead-mans-switch {hook}")
    assert hook not in file.read_text() + json.dumps(ask(cluster, "/v1/job/outrider"))
    assert first == oldest_sample(operator)

    def has_heartbeat():
        return any(each.notification.receiver == "dead-mans-switch" for each in records())

    wait_until(has_heartbeat, paging.PAGE_SECONDS, "the dead man's switch is called")
    if load_settings(file).deploy.volume:
        operator.run("outrider deploy --destroy -y")
        assert [] == [*cluster.settings.directory.glob("data/*/host_volumes/*/secrets/*")]
        operator.run(f"outrider deploy -y --webhook {hook} --dead-mans-switch {hook}")
        assert first == oldest_sample(operator)
    operator.run("outrider deploy --destroy --delete-data -y")

    def left():
        lists = ("/v1/jobs", "/v1/vars", "/v1/acl/policies", "/v1/acl/tokens", "/v1/volumes?type=host")
        return [each for path in lists for each in ask(cluster, path) or () if "outrider" in json.dumps(each)]

    wait_until(lambda: not left(), 60, "nothing is left of the deployment")


def prove_job_files(cluster, operator, hook):
    """Both files of `build` run with the commands at their top, and `serve` watches the cluster."""
    operator.run("outrider build")
    (operator.folder / "hook").write_text(hook + "\n")
    files = {"webhook": operator.folder / "hook", "dead": operator.folder / "hook"}
    files |= {"ca_pem": operator.env["NOMAD_CACERT"], "key_pem": operator.env["NOMAD_CLIENT_KEY"]}
    files["password"] = operator.folder / "outrider-password"
    program = cluster.settings.nomad or cluster.settings.agent_command[0]
    if not load_settings(operator.folder / "outrider.yaml").deploy.has_identity:
        (operator.folder / "token").write_text(operator.env["NOMAD_TOKEN"])
        files["nomad_token"] = operator.folder / "token"
    for job in ("outrider-serve", "outrider"):
        head = (
            (operator.folder / f"generated/jobs/{job}.nomad.hcl").read_text().partition("\n\n")[0].replace("\\\n#", "")
        )
        for line in (each[1:].partition("  # ")[0] for each in head.splitlines() if each.startswith("#   nomad ")):
            words = [
                word.replace("FILE", str(next((path for key, path in files.items() if key in word), operator.env["NOMAD_CLIENT_CERT"])))
                for word in line.replace("client=NAME", f"client={CLIENT} -var volume=").split()[1:]
            ]  # fmt: skip
            operator.run(" ".join([str(program), *words]), cwd=operator.folder / "generated/jobs")

        def is_watching():
            with suppress(requests.RequestException):
                return requests.get("http://127.0.0.1:4650/healthz", timeout=10).ok
            return False

        wait_until(is_watching, 120, f"serve of {job} watches the cluster")
        if job == "outrider":
            stage.prove_clean(operator)
        operator.run(f"{program} job stop -detach {job}")
        # Until then it holds the port, and Nomad would give the next job the IPv6 address.
        wait_until(lambda job=job: has_ended(cluster, job), 120, f"{job} stops")


def remove_containers(folder):
    """Remove the containers that have a directory of this cluster mounted."""
    listed = subprocess.check_output(
        ["docker", "ps", "--all", "--no-trunc", "--format", "{{.ID}} {{.Mounts}}"], text=True
    )
    if ours := [line.split()[0] for line in listed.splitlines() if f"{folder}/" in line]:
        subprocess.run(["docker", "rm", "--force", "--volumes", *ours], check=True, stdout=subprocess.DEVNULL)


def kill_tasks(folder):
    """Kill the tasks of this cluster. Those of our agent's exec driver outlive `LocalCluster.stop`."""
    for task in folder.glob("c/data/*/alloc/*/*"):
        for process in processes(task.parent.name, task.name):
            with suppress(psutil.NoSuchProcess):
                process.kill()


def show_tasks(cluster):
    """Print the end of each task's log, and its events."""
    for log in sorted(cluster.settings.directory.glob("data/*/alloc/*/alloc/logs/*.stderr.0")):
        print(f"--- {log}", *log.read_text(errors="replace").splitlines()[-8:], sep="\n")
    with suppress(ApiFailure):
        for allocation in ask(cluster, "/v1/allocations?stale"):
            for task, state in (allocation["TaskStates"] or {}).items():
                print(allocation["ID"][:8], task, [each["DisplayMessage"] for each in state["Events"][-4:]])


def prove(folder, chosen):
    with ExitStack() as stack:
        stack.callback(kill_tasks, folder)
        if chosen.driver == "docker":
            stack.callback(remove_containers, folder)
        cluster = stack.enter_context(stage.secured_cluster(folder / "c", chosen.nomad))
        cluster.end(["prometheus", "alertmanager"])
        hook = f"http://127.0.0.1:{cluster.settings.receiver_port}/"
        address = cluster.settings.url(cluster.settings.server_agents[0])
        examples = {"https://10.0.0.11:4646": address, "https://alerts.example.com/hook": hook}
        operator = stack.enter_context(stage.Operator(folder / "op", cluster, examples))
        # A task can run only a Python that the user nobody may read.
        operator.env["PIPX_DEFAULT_PYTHON"] = str(Path(sys.executable).resolve())
        del operator.env["NOMAD_ADDR"]
        chroot = host_programs(folder) if chosen.driver == "exec" else {"/bin": "/bin"}
        configure_client(cluster, chosen.driver, chroot, has_default_retries=chosen.default_retries)
        install, image, deploy, check = stage.manual_commands(*RECIPE)
        began = time.monotonic()
        operator.install(f"{install} && {image}" if chosen.driver == "docker" else install)
        installed = time.monotonic()
        try:
            operator.run(deploy, answer="y\n")
            print(f"installing took {installed - began:.0f} s, and deploying {time.monotonic() - installed:.0f} s")
            operator.run(check, must_succeed=False)
            stage.prove_clean(operator, check, expected={"dead-mans-switch"})
            settings = load_settings(operator.folder / "outrider.yaml")
            description = settings.description
            print(versions_line(description.prometheus, description.alertmanager, settings.login.headers()))
            operator.env["NOMAD_ADDR"] = address
            if "pages" in chosen.parts:
                paging.prove_dead_job_pages(cluster)
                prove_outage(cluster, operator)
            if "changes" in chosen.parts:
                prove_changes(cluster, operator, hook)
                prove_job_files(cluster, operator, hook)
        except BaseException:
            show_tasks(cluster)
            raise


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--driver", choices=["docker", "exec"], required=True)
    parser.add_argument("--nomad", type=lambda text: Path(text).resolve(), help="a real Nomad; default: our agent")
    parser.add_argument("--parts", nargs="*", choices=["pages", "changes"], default=["pages", "changes"])
    parser.add_argument("--default-retries", action="store_true", help="outlast Nomad's own template retries")
    chosen = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("the drivers need root")
    # Short, because the path of the Task API's socket may have 108 bytes.
    with tempfile.TemporaryDirectory(prefix="d", dir="/tmp") as folder:
        Path(folder).chmod(0o755)
        prove(Path(folder), chosen)
    print(f"passed: {chosen.driver} on {'Nomad' if chosen.nomad else 'our agent'}")


if __name__ == "__main__":
    main()

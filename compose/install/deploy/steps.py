"""The plan: each change of the cluster as a step, with the line that the operator reads before agreeing."""

import difflib
import hashlib
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from secrets import token_hex

from compose.install.builder.carried import GOSSIP_ITEM, TOKEN_ITEM, UPDATE_ITEM, Carried, Update, update_in
from compose.install.builder.job import GOSSIP_TLS_FLAG, GROUP, JOB, PREPARE, monitoring_job, variable_paths
from compose.install.builder.nomad_templates import literal
from compose.install.builder.serve_files import policy_text
from compose.install.deploy.cluster import Body, Cluster, Deployed
from compose.install.deploy.errors import DeployError
from compose.install.deploy.gossip import new_certificate
from compose.install.deploy.remains import clients_with_secrets
from compose.install.deploy.rollout import Waiting, reloaded
from compose.settings.deploy import ALERTMANAGER, SERVE, DeploySettings, Driver
from telemetry.shared.saved_text import NoText, read_saved

OWN_VARIABLE, OPERATORS_VARIABLE = variable_paths(JOB)
_PACKED_TEXT = re.compile(r"\beJ[A-Za-z0-9+/=]{16,}")
"""An own file inside the settings. zlib's header gives the first two letters."""
_VARIABLE_BYTES_MAX = 64 * 1024
_NOBODY = "65534"
_VOLUME_SECONDS, _STOP_SECONDS = 60.0, 120.0
_SERVE_SECONDS = 16.0
"""`serve` reads changed settings within 10 s, and `outrider check` sees that after the next scrape."""


@dataclass(frozen=True, slots=True)
class Step:
    """One change. *details* are shown below its *line*."""

    line: str
    run: Callable[[], object]
    details: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Wish:
    """The desired deployment. *build* identifies the generator, so that a newer Outrider replaces the allocation."""

    deploy: DeploySettings
    inside: Carried
    node: Body
    needs_volume: bool
    regions: int
    build: str
    policy: str = field(default_factory=policy_text)
    second_node: Body | None = None
    second_needs_volume: bool = False

    @property
    def without_volume(self) -> list[Body]:
        """The clients on which the host volume must be created."""
        pairs = ((self.node, self.needs_volume), (self.second_node, self.second_needs_volume))
        return [node for node, needs in pairs if node and needs]


def uploads(inside: Carried, given: Mapping[str, str], deployed: Deployed) -> dict[str, tuple[str, str]]:
    """Return the items that must be written, each with its value and its origin. Raises DeployError.

    The order of precedence is: the operator's variable, an option, a local file, an earlier upload.
    """
    for name in given:
        option = f"--{name.replace('_', '-')}"
        if name in deployed.operators.items:
            raise DeployError(
                f"{option} would have no effect, because the Nomad variable {OPERATORS_VARIABLE} takes precedence."
                f" Change the item {name} in {OPERATORS_VARIABLE} instead"
            )
        if name not in inside.items:
            raise DeployError(
                f"{option} would have no effect, because the settings already have a different receiver named"
                f" {option.removeprefix('--')}. Rename the receiver in the settings"
            )
    found = {}
    for name, path in inside.items.items():
        if name in deployed.operators.items or name == TOKEN_ITEM:
            continue
        if name in given:
            found[name] = (given[name], f"--{name.replace('_', '-')}")
        elif name == GOSSIP_ITEM:
            found[name] = (deployed.own.items.get(name) or new_certificate(), "a new certificate for the Alertmanagers")
        elif (text := _saved(path)) is not None:
            found[name] = (text, path)
        elif not deployed.own.items.get(name):
            raise DeployError(
                f"the settings refer to {path}, which does not exist on this machine. Create that file, or add the"
                f" item {name} to the Nomad variable {OPERATORS_VARIABLE} with `nomad var put`"
            )
    items = {**deployed.own.items, **{name: text for name, (text, _) in found.items()}}
    if sum(len(f"{name}{text}".encode()) for name, text in items.items()) > _VARIABLE_BYTES_MAX:
        largest = max(items, key=lambda name: len(items[name]))
        raise DeployError(
            f"the secrets exceed the 64 KiB limit of a Nomad variable; make {inside.items.get(largest, largest)} smaller"
        )
    return {name: pair for name, pair in found.items() if pair[0] != deployed.own.items.get(name)}


def _saved(path: str) -> str | None:
    try:
        text = read_saved(Path(path), _VARIABLE_BYTES_MAX).strip()
    except FileNotFoundError:
        return None
    except (OSError, NoText) as error:
        why = f"cannot be read: {error.strerror}; fix the file" if isinstance(error, OSError) else str(error)
        raise DeployError(f"{path} {why}, or store the secret in the Nomad variable {OPERATORS_VARIABLE}") from None
    if not text:
        raise DeployError(f"{path} is empty; write the secret into it")
    return text


class Planner:
    """Plans the steps that bring the *cluster* to the desired state."""

    def __init__(self, cluster: Cluster, deployed: Deployed, waiting: Waiting) -> None:
        self._cluster = cluster
        self._deployed = deployed
        self._waiting = waiting
        self._stopped: list[Body] = []

    def trial(self, wish: Wish) -> Body:
        """Return the scheduler's plan. A volume that is still to be created is left out, or no client would fit."""
        deploy = replace(wish.deploy, volume="") if wish.without_volume else wish.deploy
        is_same = self._running_revision.startswith(_digest(wish)) and not self._deployed.has_failed
        job = self._cluster.parsed(
            monitoring_job(wish.inside, deploy), self._running_revision if is_same else self._revision(wish)
        )
        if is_same:
            # The settings and their items can be reloaded, so exclude them from the diff.
            new, old = _first_task(job), _first_task(self._deployed.job)
            new["Templates"][0]["EmbeddedTmpl"] = old["Templates"][0]["EmbeddedTmpl"]
            new["Config"]["args"][3:] = old["Config"]["args"][3:]
        return self._cluster.planned(job)

    def restarts(self, wish: Wish, trial: Body, items: Mapping[str, tuple[str, str]]) -> bool:
        """Return whether the change needs new allocations instead of a reload."""
        deploy = wish.deploy
        read_once = {deploy.password_file, deploy.ca_file} if deploy.has_grafana else set()
        stored = {**self._deployed.own.items, **{name: text for name, (text, _) in items.items()}}
        size = len(str(stored | {UPDATE_ITEM: str(self._update(wish))}).encode())
        return bool(
            wish.without_volume
            or trial["Diff"]["Type"] != "None"
            or GOSSIP_ITEM in items
            or any(wish.inside.items[name] in read_once for name in items)
            or (size > _VARIABLE_BYTES_MAX and (items or self._changes(wish)))
        )

    def deploying(self, wish: Wish, trial: Body, items: Mapping[str, tuple[str, str]]) -> list[Step]:
        """Return the steps that write *items* and bring the job to the desired state."""
        steps = [*self._policy(wish)]
        for node in wish.without_volume:
            line = f"+ host volume {wish.deploy.volume} on client {node['Name']}, for the data"
            steps.append(Step(line, partial(self._make_volume, wish, node)))
        token, secrets = [*self._token(wish)], [*self._items(items)]
        if self.restarts(wish, trial, items):
            sign = "+" if self._deployed.job is None else "~"
            line = f"{sign} job {JOB} in namespace {self._cluster.namespace}, on client {' and '.join(wish.deploy.clients)}"
            run = Step(line, partial(self._run, wish, trial["JobModifyIndex"]), tuple(self._details(wish)))
            return [*steps, *token, *secrets, run]
        details = (*(line for each in secrets for line in each.details), *self._changes(wish))
        reload = Step(f"~ reload job {JOB}; its programs keep running", partial(self._reload, wish, items), details)
        return [*steps, *token, reload] if token or details else steps

    @property
    def running_settings(self) -> str:
        """The settings that the deployed job uses, as its template has them; empty without a job."""
        if update := update_in(self._deployed.own.items, self._running_revision):
            return literal(update.text)
        return "".join(each["EmbeddedTmpl"] for each in _first_task(self._deployed.job).get("Templates", [])[:1])

    @property
    def _running_revision(self) -> str:
        return str((_first_task(self._deployed.job).get("Env") or {}).get("REVISION", ""))

    def _update(self, wish: Wish) -> Update:
        return Update(self._running_revision, token_hex(4), wish.inside.text, list(wish.inside.items))

    def _reload(self, wish: Wish, items: Mapping[str, tuple[str, str]]) -> None:
        update = self._update(wish)
        new = {name: text for name, (text, _) in items.items()} | {UPDATE_ITEM: str(update)}
        self._write(new)
        try:
            reloaded(self._cluster, update.name, self._waiting)
        except DeployError as error:
            # Roll back: the next allocation would not start with a change that the programs reject.
            self._write({name: self._deployed.own.items.get(name, "") for name in new})
            raise DeployError(
                f"{error}. The change was taken back. Fix the cause and run `outrider deploy` again"
            ) from None
        self._waiting.pause(_SERVE_SECONDS)

    def destroying(self, volume: str, *, deletes_data: bool) -> list[Step]:
        """Return the steps that remove what was deployed. Raises DeployError if the data cannot be kept."""
        cluster, deployed, steps = self._cluster, self._deployed, []
        if deployed.job is not None:
            if not volume and not deletes_data:
                raise DeployError(
                    "removing the job also deletes its data, because the data is on a sticky ephemeral disk; add"
                    " --delete-data to confirm"
                )
            lost = () if volume else ("with its metrics, silences and history of failures",)
            steps.append(Step(f"- job {JOB} in namespace {cluster.namespace}", self._stop, lost))
        if deployed.own.index:
            steps.append(
                Step(
                    f"- variable {OWN_VARIABLE}, with the secrets that were given as options",
                    partial(cluster.delete, f"/v1/var/{OWN_VARIABLE}"),
                )
            )
        steps += [
            Step(f"- ACL token {each['Name']}", partial(cluster.delete, f"/v1/acl/token/{each['AccessorID']}"))
            for each in deployed.tokens
        ]
        if deployed.policy is not None:
            name = cluster.policy_name
            steps.append(Step(f"- ACL policy {name}", partial(cluster.delete, f"/v1/acl/policy/{name}")))
        return steps + [
            Step(f"- host volume {volume}, with its data", partial(cluster.delete, f"/v1/volume/host/{each['ID']}"))
            for each in deployed.volumes
            if deletes_data and each["Name"] == volume
        ]

    def secrets_left(self, volume: str, *, deletes_data: bool) -> Iterator[str]:
        """Yield where secrets may remain after the steps of `destroying` have removed a job."""
        with_volume = {each["NodeID"] for each in self._deployed.volumes if each["Name"] == volume}
        names = {each.ID: each.Name for each in self._cluster.clients()}
        folder = f"secrets/ of the host volume {volume}" if volume else "alloc/data/secrets/ of the job's allocation"
        for node in sorted(clients_with_secrets(self._stopped, with_volume) - (with_volume if deletes_data else set())):
            option = ", run `outrider deploy --destroy --delete-data`" * (node in with_volume)
            yield (
                f"Client {names.get(node, node)} may still have the job's secrets in plain text, in {folder}. Delete"
                f" that folder{option}, or replace the password, keys and receiver URLs."
            )

    def _policy(self, wish: Wish) -> Iterator[Step]:
        name, old = self._cluster.policy_name, self._deployed.policy
        task = {"Namespace": self._cluster.namespace, "JobID": JOB, "Group": GROUP, "Task": SERVE.name}
        # Keep the old JobACL. The old task may use its workload identity during the update and after a rollback.
        new = {"Rules": wish.policy, "JobACL": task if wish.deploy.has_identity else (old or {}).get("JobACL")}
        if self._deployed.has_acl and (old is None or any(old.get(key) != value for key, value in new.items())):
            body = {"Name": name, "Description": "Written by outrider deploy", **new}
            line = f"{'~' if old else '+'} ACL policy {name}: read-only access to the cluster for the task `serve`"
            if "submit-job" in wish.policy:
                line += ". The policy also allows the task to submit Outrider's test job"
            yield Step(line, partial(self._cluster.put, f"/v1/acl/policy/{name}", body))

    def _token(self, wish: Wish) -> Iterator[Step]:
        deployed, name, is_global = self._deployed, self._cluster.policy_name, wish.regions > 1
        is_valid = TOKEN_ITEM in deployed.own.items and any(each["Global"] >= is_global for each in deployed.tokens)
        if TOKEN_ITEM not in wish.inside.items or TOKEN_ITEM in deployed.operators.items or is_valid:
            return
        if not deployed.has_acl:
            raise DeployError(
                "`deploy.identity: false` requires an ACL token, but ACLs are disabled in this cluster;"
                " remove `deploy.identity` from the settings"
            )

        def create() -> None:
            body = {"Name": name, "Type": "client", "Policies": [name], "Global": is_global}
            self._write({TOKEN_ITEM: self._cluster.put("/v1/acl/token", body)["SecretID"]})

        yield Step(f"+ ACL token {name}, stored in the Nomad variable {OWN_VARIABLE}", create)

    def _items(self, items: Mapping[str, tuple[str, str]]) -> Iterator[Step]:
        if items:
            yield Step(
                f"{'~' if self._deployed.own.index else '+'} variable {OWN_VARIABLE}",
                partial(self._write, {name: text for name, (text, _) in items.items()}),
                tuple(f"{name}: from {origin}" for name, (_, origin) in items.items()),
            )

    def _write(self, items: Mapping[str, str]) -> None:
        # Old items stay, because a failed update returns to a job that may need them.
        old = self._cluster.variable(OWN_VARIABLE)
        body = {"Path": OWN_VARIABLE, "Namespace": self._cluster.namespace, "Items": {**old.items, **items}}
        self._cluster.put(f"/v1/var/{OWN_VARIABLE}", body)

    def _make_volume(self, wish: Wish, node: Body) -> None:
        volume = {
            "Name": wish.deploy.volume,
            "Namespace": self._cluster.namespace,
            "PluginID": "mkdir",
            "NodeID": node["ID"],
            "RequestedCapabilities": [{"AccessMode": "single-node-writer", "AttachmentMode": "file-system"}],
            "Parameters": {"mode": "0700", "uid": _NOBODY, "gid": _NOBODY},
        }
        path = f"/v1/volume/host/{self._cluster.put('/v1/volume/host/create', {'Volume': volume})['Volume']['ID']}"
        complaint = f"the host volume is not ready; see the log of client {node['Name']}"
        self._waiting.until(lambda: "" if self._cluster.get(path)["State"] == "ready" else complaint, _VOLUME_SECONDS)

    def _revision(self, wish: Wish) -> str:
        """Return a revision that differs from those of the running job and of all earlier updates.

        A new revision forces a new deployment. Nomad does not retry a failed deployment, even after its cause, such as
        a missing image, is fixed.
        """
        last = self._running_revision.rpartition("-")[2]
        return (
            f"{_digest(wish)}-{self._cluster.variable(OWN_VARIABLE).index}-{int(last) + 1 if last.isdecimal() else 0}"
        )

    def _run(self, wish: Wish, index: int) -> None:
        text, revision = monitoring_job(wish.inside, wish.deploy), self._revision(wish)
        source = {"Source": text, "Format": "hcl2", "VariableFlags": {"revision": revision}}
        job = self._cluster.parsed(text, revision)
        self._cluster.put("/v1/jobs", {"Job": job, "Submission": source, "EnforceIndex": True, "JobModifyIndex": index})

    def _stop(self) -> None:
        # A purge alone could skip the task that deletes the secrets.
        self._cluster.delete(f"/v1/job/{JOB}")

        def running() -> str:
            is_over = all(each["ClientStatus"] not in {"pending", "running"} for each in self._cluster.allocations())
            return (
                "" if is_over else f"the job has not stopped; see `nomad job status {JOB}`, and run this command again"
            )

        self._waiting.until(running, _STOP_SECONDS)
        self._stopped = self._cluster.allocations()
        self._cluster.delete(f"/v1/job/{JOB}", {"purge": "true"})

    def _details(self, wish: Wish) -> Iterator[str]:
        for each in wish.deploy.programs:
            what = each.image if wish.deploy.driver is Driver.DOCKER else each.program
            yield f"{each.name:<12}  port {each.port:<5}  {each.memory_mb:>4} MB  {wish.deploy.driver.value} {what}"
        yield f"Prometheus keeps {wish.deploy.retention} of samples, and at most {wish.deploy.retention_gb} GB"
        yield from self._changes(wish) if self._deployed.job else ()

    def _changes(self, wish: Wish) -> list[str]:
        old, new = self.running_settings.splitlines(), literal(wish.inside.text).splitlines()
        lines = [line for line in difflib.unified_diff(old, new, lineterm="", n=0) if not line.startswith("@@")]
        return ["settings in the job:", *(_PACKED_TEXT.sub("(content)", line) for line in lines[2:])] if lines else []


def _digest(wish: Wish) -> str:
    return hashlib.sha256(wish.build.encode()).hexdigest()[:8]


def volume_of(job: Body) -> str:
    """Return the host volume of a deployed *job*; empty for a sticky disk."""
    return next((str(each["Source"]) for each in (job["TaskGroups"][0].get("Volumes") or {}).values()), "")


def task_of(job: Body | None, name: str) -> Body:
    """Return the task *name* of a deployed *job*; empty if there is none."""
    tasks = (task for group in (job or {}).get("TaskGroups", ()) for task in group["Tasks"])
    return next((task for task in tasks if task["Name"] == name), {})


def gossips_in_clear(job: Body | None) -> bool:
    """Return whether a deployed *job* has two Alertmanagers without mutual TLS."""
    flags = task_of(job, ALERTMANAGER.name).get("Config", {}).get("args", ())
    return GOSSIP_TLS_FLAG not in flags and any(each.startswith("--cluster.peer=") for each in flags)


def _first_task(job: Body | None) -> Body:
    return task_of(job, PREPARE)


def misfit(trial: Body) -> str:
    """Return why the scheduler cannot place the job; empty if it can."""
    reasons = [
        f"{reason} {verb}"
        for failed in (trial.get("FailedTGAllocs") or {}).values()
        for key, verb in (("DimensionExhausted", "is exhausted"), ("ConstraintFiltered", "is not met"))
        for reason in failed.get(key) or ()
        if "node.unique.name" not in reason and reason != "distinct_hosts"
    ]
    return ", ".join(reasons) or ("the client is not eligible" if trial.get("FailedTGAllocs") else "")

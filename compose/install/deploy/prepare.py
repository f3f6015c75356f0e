"""The first task of a job: saves the secrets and builds the configuration, so that no other task needs a server.

The secrets are saved beside the data and not in a task's tmpfs: after a reboot of the client, Nomad starts the other
tasks again, and this one may find no server.
"""

import base64
import http.client
import json
import secrets
import shutil
import socket
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path
from urllib.parse import urlencode

from compose.install.builder.carried import GOSSIP_ITEM, SECRETS, link_to, place, update_in, use_items
from compose.install.builder.document import Document
from compose.install.builder.generate import alertmanager_fragment, artefacts, mark_in
from compose.install.builder.job import CONFIG, GOSSIP_FILE, GRAFANA_PASSWORD, RENDERED, STAMP, WEB_FILE, variable_paths
from compose.install.builder.provisioning import DASHBOARDS_PATH
from compose.install.deploy import catching_up, gossip, guard, pair
from compose.install.deploy.errors import DeployError
from compose.settings.deploy import PROGRAMS, PROMETHEUS
from compose.settings.file import parse_settings
from compose.settings.topology import read_text
from dashboards.render import FOLDER
from telemetry.shared.address import join_host_port, split_address
from telemetry.shared.whole_files import File, Way, write_files

_TIMEOUT_SECONDS = 20.0
_LOADED = ("prometheus.yml", "rules/", "alertmanager.yml", "outrider.tmpl", f"{FOLDER}/")


@dataclass(frozen=True, slots=True)
class Task:
    """The task's environment, with the variables that Nomad sets."""

    env: Mapping[str, str]

    def __getitem__(self, name: str) -> str:
        if not self.env.get(name):
            raise DeployError(
                f"the environment variable {name} is not set; this command runs only inside the Nomad job that"
                " `outrider deploy` creates"
            )
        return self.env[name]

    @property
    def config(self) -> Path:
        """The folder of the generated files."""
        return Path(self["NOMAD_ALLOC_DIR"], Path(CONFIG).name)

    @property
    def addresses(self) -> dict[str, str]:
        """The host:port of each program that the job has."""
        names = [each.name for each in PROGRAMS if f"NOMAD_IP_{each.name}" in self.env]
        return {name: join_host_port(self[f"NOMAD_IP_{name}"], int(self[f"NOMAD_PORT_{name}"])) for name in names}


@dataclass(frozen=True, slots=True)
class Wanted:
    """The settings and secrets that the job should run with. If they come from an `Update`, *name* is its name."""

    name: str
    text: str
    values: Mapping[str, str] = field(repr=False)


def prepare(task: Task, data: Path, items: Sequence[str]) -> Wanted | None:
    """Write the configuration, and save the variable *items* below *data*.

    Return the settings and secrets that were written; None if the files already exist. Raises DeployError,
    SettingsError or NotWritten.
    """
    link, own = Path(task["NOMAD_ALLOC_DIR"], "secrets"), data / "secrets" / task["NOMAD_ALLOC_ID"]
    if link.is_dir():
        # This is a restart, perhaps without a leader. The link is created last, so all files exist.
        return None
    found = wanted(task, items)
    files = files_of(task, found, own, is_back=True)
    try:
        # An allocation on a lost client may have left its secrets behind.
        shutil.rmtree(own.parent, ignore_errors=True)
        own.mkdir(0o700, parents=True)
    except OSError as error:
        raise DeployError(
            f"cannot write to the volume: {error.strerror}; change the volume's owner to the user `nobody` (UID 65534)"
        ) from None
    write_files([*files, File(own / GRAFANA_PASSWORD, secrets.token_urlsafe(), mode=0o600), new_stamp(task)])
    link.unlink(missing_ok=True)
    link.symlink_to(own)
    return found


def files_of(task: Task, found: Wanted, folder: Path, *, is_back: bool = False) -> list[File]:
    """Return the configuration files, and the secret files to write to *folder*. Raises SettingsError.

    *is_back* is true if this copy is starting, and false for a reload.
    """
    files = configuration(found.text, task.addresses)
    deploy = parse_settings(files["outrider.yaml"]).deploy
    web = guard.web_file(deploy, found.values[Path(deploy.password_file).name] if deploy.password_file else "")
    if is_back and catching_up.other_runs(deploy, task.addresses):
        files["prometheus.yml"] = catching_up.holding(files["prometheus.yml"])
    guards = {WEB_FILE: web, GOSSIP_FILE: gossip.tls_file(f"{SECRETS}/{GOSSIP_ITEM}")}
    copies: dict[str, str] = {}
    if "prometheus.yml" in files:
        files["prometheus.yml"], copies = guard.versioned(files["prometheus.yml"], found.values, task["NOMAD_ALLOC_ID"])
    if deploy.password_file:
        copies[guard.HEADER_FILE] = guard.login_header(found.values[Path(deploy.password_file).name])
    return [
        *(File(folder / name, text, Way.REPLACE, 0o600) for name, text in {**found.values, **copies, **guards}.items()),
        *(File(task.config / name, text, Way.REPLACE) for name, text in files.items()),
    ]


def new_stamp(task: Task) -> File:
    """Return a new stamp file. Writing it makes the programs reload."""
    return File(task.config / STAMP, secrets.token_hex(), Way.REPLACE)


def configuration(text: str, addresses: Mapping[str, str]) -> dict[str, str]:
    """Return the files that the programs at *addresses* read, by their names. Raises SettingsError."""
    parse_settings(text)
    document = Document(text)
    if PROMETHEUS.name not in addresses:
        use_items(document)
        return {"outrider.yaml": document.bare()}
    host = split_address(addresses[PROMETHEUS.name])[0]
    if host not in document.texts_at("deploy", "addresses"):
        # The client's address has changed, so run this copy without its peer. It still pages, and the other copy
        # reports it as lost.
        document.drop("deploy", "addresses")
    place(document, addresses)
    outside = parse_settings(document.bare())
    link_to(document, host)
    use_items(document)
    inside = parse_settings(document.bare())
    files = artefacts(inside)
    # `outrider check` expects the fingerprint of outrider.yaml, which has the operator's paths.
    built, expected = (mark_in(alertmanager_fragment(each)) for each in (inside, outside))
    files["alertmanager.yml"] = files["alertmanager.yml"].replace(built, expected)
    if inside.deploy.addresses:
        files["prometheus.yml"] = pair.with_copy_labels(files["prometheus.yml"], inside)
        files["alertmanager.yml"] = pair.with_inhibitions(files["alertmanager.yml"], inside)
    return {name: content for name, content in files.items() if name.startswith(_LOADED)} | {
        "outrider.yaml": document.bare(),
        "provisioning/datasources/outrider.yml": guard.data_source(
            files["grafana/datasource.yml"], inside.deploy, addresses[PROMETHEUS.name]
        ),
        "prometheus.yml": guard.signed_in(files["prometheus.yml"], inside),
        "provisioning/dashboards/outrider.yml": files["grafana/dashboards.yml"].replace(
            DASHBOARDS_PATH, f"{CONFIG}/{FOLDER}"
        ),
    }


def wanted(task: Task, items: Sequence[str]) -> Wanted:
    """Read the variables. *items* are those that the settings in the job need. Raises DeployError."""
    text, revision = read_text(Path(task["NOMAD_TASK_DIR"], "outrider.yaml")), task.env.get("REVISION", "")
    folder, paths = Path(task["NOMAD_SECRETS_DIR"]), variable_paths(task["NOMAD_JOB_ID"])
    # In job files from older releases, the template and the identity exist only if the job needs an item.
    found = _rendered(folder / RENDERED) if items or (revision and (folder / RENDERED).exists()) else {}
    if found is None:
        found = {name: text for path in paths for name, text in _read(folder, path, task["NOMAD_NAMESPACE"]).items()}
    if update := update_in(found, revision):
        text, items = update.text, update.items
    # Alertmanager before 0.28 treats a trailing newline as part of the secret.
    values = {name: found.get(name, "").removeprefix("\ufeff").strip() for name in items}
    if missing := [name for name, text in values.items() if not text]:
        raise DeployError(
            f"the Nomad variable {paths[1]} is missing these items: {', '.join(missing)}; add them to that variable"
        )
    return Wanted(update.name if update else "", text, values)


def _rendered(file: Path) -> dict[str, str] | None:
    """Return the items that Outrider's agent has rendered; None on Nomad, which leaves the file empty."""
    lines = [line for line in file.read_text("ascii").splitlines() if line.strip()]
    if not lines:
        return None
    pairs = (line.partition(" ") for line in lines[1:])
    return {base64.b64decode(name).decode(): base64.b64decode(text).decode() for name, _, text in pairs}


def _read(folder: Path, path: str, namespace: str) -> Mapping[str, str]:
    """Return the items of one variable from the Task API, which needs no certificate."""
    connection = http.client.HTTPConnection("localhost")
    try:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(_TIMEOUT_SECONDS)
        connection.sock.connect(str(folder / "api.sock"))
        token = (folder / "nomad_token").read_text("ascii").strip()
        connection.request(
            "GET", f"/v1/var/{path}?{urlencode({'namespace': namespace})}", headers={"X-Nomad-Token": token}
        )
        answer = connection.getresponse()
        body = answer.read()
    except FileNotFoundError:
        raise DeployError(
            "the Task API socket (api.sock) is missing. Nomad cannot create the socket if the client's `data_dir` path"
            " has 40 characters or more"
        ) from None
    except (OSError, http.client.HTTPException) as error:
        raise DeployError(f"cannot read the Nomad variable {path}: {error}; the task will retry") from None
    finally:
        connection.close()
    if answer.status == HTTPStatus.NOT_FOUND:
        return {}
    if answer.status != HTTPStatus.OK:
        message = body.decode(errors="replace").strip()
        raise DeployError(
            f"cannot read the Nomad variable {path}: status {answer.status} ({message}); the task will retry"
        )
    items: Mapping[str, str] = json.loads(body)["Items"]
    return items

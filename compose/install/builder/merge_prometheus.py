"""Adds our rules and scrape jobs to an operator's prometheus.yml, and changes nothing else.

Our job names and the folder of our files begin with `outrider/CLUSTER/`, so they collide with nothing, and merging
again replaces them. A job is omitted if the operator's jobs already supply its targets to the rules.
"""

import glob
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import quote

import yaml

from alert_rules.choices.backend import FAST_SECONDS, SLOWEST_SECONDS, Kind
from alert_rules.choices.settings import PREFIX
from alert_rules.model.groups import Group
from alert_rules.notifications.fragment import MARK_LABEL, prefix_of
from alert_rules.queries.dialect import CLIENT_ROLE, CLUSTER, SERVER_ROLE
from alert_rules.rule_set import GROUP, NOMAD_FILE
from compose.install.builder.alertmanager_login import alerting_of, with_login
from compose.install.builder.merged import PROMETHEUS, Merged
from compose.install.builder.records import former_prefixes, records_of
from compose.install.builder.scrape_labels import relabelled, renamed, roles_of_jobs, unmet
from compose.install.builder.scrape_password import MERGED_FILE, serve_connections
from compose.install.builder.their_jobs import TheirJob, selected
from compose.settings.file import Settings
from compose.settings.topology import read_text
from compose.settings.yaml_lists import as_written, items_at, node_at, node_of, text_at, with_head, with_list
from compose.settings.yaml_reader import SettingsError, read_nodes
from telemetry.scrape.configuration import fragment_scrape_configs, target_files
from telemetry.scrape.description import DiscoveryMode
from telemetry.scrape.duration import format_duration, parse_duration

HEAD = (
    "# Merged by `outrider build --merge-prometheus`: Outrider added the entries whose names start with `outrider/`.\n"
)
_SECTIONS = {"global", "scrape_configs", "scrape_config_files", "rule_files", "alerting", "remote_write", "storage"}
_LISTS = (("rule_files",), ("scrape_config_files",), ("scrape_configs",), ("alerting", "alertmanagers"))
_DEFAULT_INTERVAL = "1m"


def merged_prometheus(settings: Settings, theirs: Path, built: Mapping[str, str]) -> Merged:
    """Return the file *theirs* with our parts; *built* are the artefacts of *settings*. Raises SettingsError."""
    backend = settings.rules.backend
    if backend.kind is not Kind.PROMETHEUS:
        raise SettingsError(
            f"{theirs}: `backend` is {backend.kind.value}, so the rules cannot be merged into a Prometheus"
            " configuration. Run the command without --merge-prometheus. Then copy the scrape jobs from"
            " fragments/scrape_configs.yml into your scraper's configuration."
        )
    text = read_text(theirs)
    top = _configuration(text, theirs)
    listed = [TheirJob(node) for node in items_at(top, "scrape_configs")]
    prefixes = (prefix_of(settings.rules), *_former_prefixes(listed, settings, text))
    folders = tuple(map(folder_of, prefixes))
    included, unseen = _included(top, "scrape_config_files", theirs, folders)
    jobs = [job for job in listed if not job.name.startswith(prefixes)]
    jobs += [TheirJob(node) for document in included.values() for node in items_at(document, "scrape_configs")]
    _refuse_same_rules(_included(top, "rule_files", theirs, folders)[0], settings, theirs)
    roles = roles_of_jobs(settings.description)
    taken = {
        role: selected(jobs, role, settings) for role in dict.fromkeys((SERVER_ROLE, CLIENT_ROLE, *roles.values()))
    }
    description = settings.description
    password_file = folders[0] + MERGED_FILE if description.scrape_password_file else ""
    description = replace(description, scrape_password_file=password_file)
    ours = relabelled(fragment_scrape_configs(description), description, settings.rules.dialect)
    covered = {role for role, found in taken.items() if found}
    covered |= {SERVER_ROLE, CLIENT_ROLE} if backend.remote_write else set()
    missing = [job for job in ours if roles[job["job_name"]] not in covered]
    added = [_job(with_login(job, settings), prefixes[0]) for job in missing]
    rules = folders[0] + NOMAD_FILE
    had_password = any("password" in each.get("basic_auth", ()) for each in serve_connections(text, prefixes))

    text = _put(text, ("rule_files",), [rules], lambda node: text_at(node).startswith(folders))
    text = _put(text, ("scrape_configs",), added, lambda node: text_at(node, "job_name").startswith(prefixes))
    text = _with_alertmanagers(text, top, settings)
    beside = {folders[0] + name: built[name] for name in (NOMAD_FILE, *target_files(description))}
    agents = list({job.name: job for job in (*taken[SERVER_ROLE], *taken[CLIENT_ROLE])}.values())
    return Merged(
        program=PROMETHEUS,
        theirs=theirs,
        text=with_head(text, HEAD),
        beside=beside,
        sign=rules,
        password_file=password_file if any("basic_auth" in job for job in missing) else "",
        had_password=had_password,
        notes=(
            *_notes(jobs, agents, prefixes, settings, theirs),
            *_login_notes(text, settings),
        ),
        warnings=(*_warnings(unseen, settings, theirs), *_unmerged_labels(top, settings, theirs)),
        dangers=(*_too_slow(agents, top, settings, theirs), *_unscraped(taken[SERVER_ROLE], settings, theirs)),
        records=tuple(records_of(settings)),
        former_prefixes=prefixes[1:],
    )


def with_their_labels(settings: Settings, theirs: Path) -> Settings:
    """Return *settings* with the external labels of *theirs*, on which routes can match. Raises SettingsError."""
    labels = node_at(_configuration(read_text(theirs), theirs), "global", "external_labels")
    if not isinstance(labels, yaml.MappingNode):
        return settings
    external = {**settings.description.external_labels, **as_written(labels)}
    return replace(settings, description=replace(settings.description, external_labels=external))


def unmerged_prometheus(settings: Settings, theirs: Path) -> tuple[str, list[Path]]:
    """Return the file *theirs* without our parts, and the files that those parts read. Raises SettingsError."""
    text, prefix = read_text(theirs), prefix_of(settings.rules)
    _configuration(text, theirs)
    rules = folder_of(prefix) + NOMAD_FILE
    text = _put(text, ("rule_files",), [], lambda node: text_at(node) == rules)
    text = _put(text, ("scrape_configs",), [], lambda node: text_at(node, "job_name").startswith(prefix))
    if not any(text_at(node).startswith(PREFIX) for node in items_at(read_nodes(text, str(theirs)), "rule_files")):
        text = _put(text, ("alerting", "alertmanagers"), [], _is_our_alertmanager)
    folder = theirs.parent / folder_of(prefix)
    return text, [theirs.parent / rules, folder / MERGED_FILE, *folder.glob("targets/**/*.json")]


def _login_notes(text: str, settings: Settings) -> Iterator[str]:
    if paths := [path for path in settings.alertmanager_login.files.values() if path in text]:
        yield f"Prometheus needs {', '.join(paths)} to reach Alertmanager. Give its user or container read access"


def _is_our_alertmanager(node: yaml.Node) -> bool:
    return any(node_at(group, "labels", MARK_LABEL) for group in items_at(node, "static_configs"))


def _configuration(text: str, file: Path) -> yaml.MappingNode:
    top = read_nodes(text, str(file))
    keys = set(as_written(top)) if isinstance(top, yaml.MappingNode) else set()
    if not isinstance(top, yaml.MappingNode) or "route" in keys or not keys & _SECTIONS:
        raise SettingsError(
            f"{file}:1: this is not a Prometheus configuration; give the file that Prometheus loads with --config.file"
        )
    for path, kind in ((("alerting",), yaml.MappingNode), *((path, yaml.SequenceNode) for path in _LISTS)):
        node = node_at(top, *path)
        if node is not None and not isinstance(node, kind) and not node.tag.endswith(":null"):
            what = "a list" if kind is yaml.SequenceNode else "a mapping"
            raise SettingsError(f"{file}:{node.start_mark.line + 1}: {'.'.join(path)} must be {what}; correct the file")
    for job in items_at(top, "scrape_configs"):
        if not text_at(job, "job_name"):
            raise SettingsError(f"{file}:{job.start_mark.line + 1}: this scrape job has no job_name; correct the file")
    return top


def folder_of(prefix: str) -> str:
    """Return our folder, relative to prometheus.yml. The name is escaped, so it has no glob characters and no `..`."""
    return PREFIX + quote(prefix.removeprefix(PREFIX).removesuffix("/"), safe="").replace(".", "%2E") + "/"


def _former_prefixes(jobs: Sequence[TheirJob], settings: Settings, text: str) -> list[str]:
    """Return the prefixes under which the same servers were merged while the cluster had another name."""
    servers = {target.address for region in settings.description.regions for target in region.servers}
    found = {job.name.rpartition("/")[0] + "/" for job in jobs if job.name.startswith(PREFIX) and job.targets & servers}
    return sorted(found.union(former_prefixes(settings, text)) - {prefix_of(settings.rules)})


def _included(
    top: yaml.Node, key: str, file: Path, folders: tuple[str, ...]
) -> tuple[dict[Path, yaml.Node | None], list[str]]:
    """Return the operator's files that the patterns under *key* name, and why others could not be read."""
    found, unseen = {}, []
    for pattern in map(text_at, items_at(top, key)):
        if pattern.startswith(folders):
            continue
        names = sorted(glob.glob(pattern, root_dir=file.parent, include_hidden=True))  # noqa: PTH207, also absolute ones
        if not names:
            unseen.append(f"{pattern} matches no file here")
        for path in (file.parent / name for name in names if not name.startswith(folders)):
            try:
                found[path] = read_nodes(read_text(path), str(path))
            except SettingsError as error:
                unseen.append(str(error).partition("; ")[0])
    return found, unseen


def _refuse_same_rules(files: Mapping[Path, yaml.Node | None], settings: Settings, theirs: Path) -> None:
    """Raise SettingsError if one of *files* has our rules for the same cluster: both would write the same series."""
    label = settings.rules.dialect.label(CLUSTER)
    for path, document in files.items():
        for group in items_at(document, "groups"):
            clusters = {text_at(rule, "labels", label) for rule in items_at(group, "rules")} - {""}
            if text_at(group, "name") in {GROUP, Group.EXPECTED.title} and (
                not clusters or clusters & set(settings.rules.clusters)
            ):
                raise SettingsError(
                    f"{theirs}: rule_files already loads Outrider's rules from {path}. Delete the old rule file, or"
                    " remove its entry from rule_files. Then run the command again to add the current rules"
                )


def _job(config: dict[str, Any], prefix: str) -> dict[str, Any]:
    job = renamed(config, prefix + config["job_name"])
    if "file_sd_configs" in job:
        job["file_sd_configs"] = [
            each | {"files": [folder_of(prefix) + name for name in each["files"]]} for each in job["file_sd_configs"]
        ]
    return job


def _put(text: str, path: Sequence[str], items: Sequence[Any], is_ours: Callable[[yaml.Node], bool]) -> str:
    """Return *text* with our entries in the list at *path* replaced by *items*. If there are none, append *items*."""

    def edit(old: list[yaml.Node]) -> list[yaml.Node]:
        place = next((number for number, node in enumerate(old) if is_ours(node)), len(old))
        return [*old[:place], *map(node_of, items), *(node for node in old[place:] if not is_ours(node))]

    return with_list(text, path, edit)


def _with_alertmanagers(text: str, top: yaml.Node, settings: Settings) -> str:
    """Return *text* with the Alertmanagers of the settings, unless the operator names some."""

    def finds_any(node: yaml.Node) -> bool:
        return bool(TheirJob(node).targets) or any(name.endswith("_sd_configs") for name in as_written(node))

    path = ("alerting", "alertmanagers")
    ours = alerting_of(settings)["alertmanagers"]
    for each in ours:
        each["static_configs"][0]["labels"] = {MARK_LABEL: PREFIX}
    has_own = any(finds_any(node) for node in items_at(top, *path) if not _is_our_alertmanager(node))
    return _put(text, path, [] if has_own else ours, _is_our_alertmanager)


def _notes(
    jobs: Sequence[TheirJob], agents: Sequence[TheirJob], prefixes: Sequence[str], settings: Settings, file: Path
) -> Iterator[str]:
    for former in prefixes[1:]:
        yield (
            f"{file}: Outrider replaced the entries whose names started with {former}. An earlier merge had added"
            " them for the same Nomad servers"
        )
    if settings.rules.backend.remote_write:
        yield f"{file}: no scrape job was added for the Nomad agents, because their metrics arrive by remote write"
    elif agents:
        yield (
            f"{file}: no scrape job was added for the Nomad agents, because you already scrape them with the job"
            f" {', '.join(job.name for job in agents)}"
        )
    elif others := [job.name for job in jobs if job.scrapes_nomad and not job.name.startswith(PREFIX)]:
        yield (
            f"{file}: Outrider added its own scrape jobs, because the selectors in outrider.yaml do not match the"
            f" targets of your job {', '.join(others)}. If your job already scrapes this cluster, run `outrider"
            " configure --prometheus URL` to make the rules use your job"
        )
    if settings.description.discovery is DiscoveryMode.FILE and not agents:
        yield (
            f"run `outrider discovery write -o {file.parent / folder_of(prefixes[0])}` to discover the Nomad agents"
            " that outrider.yaml does not list"
        )


def _warnings(unseen: Sequence[str], settings: Settings, file: Path) -> Iterator[str]:
    for reason in unseen:
        yield (
            f"{file}: scrape_config_files: {reason}. If an included file has a job that scrapes this cluster, run"
            " this command on a machine that can read the included file"
        )
    if comment := unmet(settings.description, settings.rules.dialect):
        yield " ".join(line.removeprefix("# ").strip() for line in comment.splitlines())


def _unmerged_labels(top: yaml.Node, settings: Settings, file: Path) -> Iterator[str]:
    """Yield a warning for each label setting that *file* lacks. Adding it would change the owner's own alerts."""
    wanted, replica = dict(settings.description.external_labels), settings.description.replica_label
    if missing := [name for name in wanted if not node_at(top, "global", "external_labels", name)]:
        yield f"{file}: the merge adds no external labels. Add {', '.join(missing)} to global.external_labels yourself"
    rules = items_at(top, "alerting", "alert_relabel_configs")
    if replica and not any(replica in text_at(rule, key) for rule in rules for key in ("regex", "target_label")):
        yield (
            f"{file}: found no rule that drops the label {replica} from alerts, so each alert may arrive"
            f" twice. Add `{{action: labeldrop, regex: {replica}}}` to alerting.alert_relabel_configs"
        )


def _unscraped(servers: Sequence[TheirJob], settings: Settings, file: Path) -> Iterator[str]:
    """Yield a warning for each cluster that the jobs *servers* leave out. The merge adds no job beside them."""
    label = settings.rules.dialect.label(CLUSTER)
    scraped = {value for job in servers for value in job.values(label)}
    if not servers or not label or None in scraped or settings.rules.backend.remote_write:
        return
    for cluster in settings.rules.clusters:
        if cluster not in scraped:
            yield (
                f"{file}: the job {servers[0].name} scrapes some of these clusters, but no job scrapes cluster {cluster}."
                f" Add its agents to your jobs, with the label `{label}: {cluster}`"
            )


def _too_slow(agents: Sequence[TheirJob], top: yaml.Node, settings: Settings, file: Path) -> Iterator[str]:
    """Yield a warning for each scrape job in *agents* whose interval is too long for the rules' range windows."""
    expected = settings.description.scrape_interval_seconds
    for job in agents:
        interval = (
            text_at(job.node, "scrape_interval") or text_at(top, "global", "scrape_interval") or _DEFAULT_INTERVAL
        )
        try:
            seconds = parse_duration(interval)
        except ValueError:
            raise SettingsError(
                f"{file}: job {job.name}: {interval!r} is not a valid scrape_interval; write one like 15s"
            ) from None
        if seconds > expected:
            serve = "" if seconds <= FAST_SECONDS or settings.serve else " and add `serve`"
            accept = f", or set `scrape_interval: {interval}` in outrider.yaml{serve}" * (seconds <= SLOWEST_SECONDS)
            yield (
                f"{file}: your job {job.name} scrapes Nomad every {interval}, but the rules need an interval of"
                f" {format_duration(expected)}. The longer interval would cause false pages. Set `scrape_interval:"
                f" {format_duration(expected)}` in the job {job.name}{accept}"
            )

"""Generates all Prometheus, Alertmanager and Grafana files from the settings."""

import json
import re
import subprocess
import tempfile
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from alert_rules.choices.receivers import Existing
from alert_rules.choices.settings import NOTIFYING, RuleSettings
from alert_rules.choices.versions import parse_version
from alert_rules.mixin.rules import mixin_settings
from alert_rules.mixin.texts import DASHBOARDS as MIXIN_DASHBOARDS
from alert_rules.notifications import NOBODY, alertmanager_config, receivers_of
from alert_rules.notifications.fragment import (
    FRAGMENT_FILE,
    OWN_LABEL,
    OWN_VALUE,
    fragment,
    fragment_comment,
    inhibitor_routes,
    mark_of,
    own_matchers,
    parent_routes,
    prefix_of,
)
from alert_rules.notifications.routes import equal_labels, job_alerts, label
from alert_rules.notifications.templates import TEMPLATES_FILE, message_templates
from alert_rules.output.kubernetes import prometheus_rule
from alert_rules.output.mixin_files import mixin_files
from alert_rules.output.yaml_files import rules_yaml, to_yaml
from alert_rules.rule_set import NOMAD_FILE, rule_comments, rule_files, rule_set
from alert_rules.runbooks import mixin_runbook_pages, runbook_pages
from compose.alertmanager_api import notified
from compose.alertmanager_api.conditions import conditions_in
from compose.alertmanager_api.foreign_inhibitions import findings, our_alerts
from compose.alertmanager_api.job_routing import read_route
from compose.alertmanager_api.merge import check_configuration, merge, replaced, without
from compose.alertmanager_api.place_routes import overruled, scopes
from compose.alertmanager_api.recipients import Recipients, recipients_of
from compose.alertmanager_api.team_routes import TeamRoutes
from compose.alertmanager_api.their_routes import named_alerts, with_quiet_hours
from compose.install.builder.alertmanager_login import alerting_of, with_login
from compose.install.builder.copies import RECORD, obsolete_copies, record_of
from compose.install.builder.fingerprint import fingerprint, marked
from compose.install.builder.job import job_files
from compose.install.builder.merged import ALERTMANAGER, Merged
from compose.install.builder.nomad_templates import nomad_templates
from compose.install.builder.own_checks import faults_in
from compose.install.builder.own_content import own_dashboard_files, own_groups
from compose.install.builder.provisioning import provisioning_files
from compose.install.builder.records import former_prefixes, records_of, records_of_same_servers
from compose.install.builder.renames import FormerName, OpenAlerts, former_names, with_former_names
from compose.install.builder.scrape_labels import relabelled, renamed, unmet
from compose.install.builder.serve_files import serve_files
from compose.install.builder.their_texts import GENERATED, merged_templates, own_templates, unread_templates
from compose.runbooks import subject_of
from compose.settings.file import Settings
from compose.settings.topology import read_text
from compose.settings.yaml_lists import items_at, node_at, text_at
from compose.settings.yaml_reader import SettingsError, read_nodes
from compose.tools import Tool, ToolError, find_tool
from dashboards.render import dashboard_files
from telemetry.scrape.configuration import (
    JOB_ALERTMANAGER,
    JOB_PROMETHEUS,
    fragment_scrape_configs,
    prometheus_config,
    target_files,
)
from telemetry.shared.address import watcher
from telemetry.shared.whole_files import File, write_files

TEST_ALERT = notified.TEST_ALERT
MERGED_FILE = "merged/alertmanager.yml"
MERGED_PROMETHEUS_FILE = "merged/prometheus.yml"
TEMPLATE_CALL = re.compile(r'\{\{\s*template\s+"outrider\.[\w.]+"\s+\.\s*\}\}')

_CHECK_TIMEOUT_SECONDS = 60.0
_JOBS_COMMENT = (
    "# Scrape jobs for your existing Prometheus. `outrider build --merge-prometheus YOURS.yml` adds the missing"
    " jobs.\n"
    "# You can also copy the jobs by hand. The last two jobs scrape Prometheus and Alertmanager.\n"
    "# Leave out those two jobs if you already scrape both programs.\n"
)


@dataclass(frozen=True, slots=True)
class Check:
    """The result of an external checker on the generated files. *passed* is None if the checker is unavailable."""

    name: str
    passed: bool | None
    output: str


def artefacts(settings: Settings) -> dict[str, str]:
    """Map each file name, relative to the output folder, to its content. The same settings give the same bytes."""
    parts = alertmanager_fragment(settings)
    files = {
        "prometheus.yml": to_yaml(_prometheus(settings)),
        TEMPLATES_FILE: own_templates(settings),
        FRAGMENT_FILE: to_yaml(parts, fragment_comment(parts)),
    }
    if not settings.rules.has_existing_receivers:
        files["alertmanager.yml"] = to_yaml(
            marked(alertmanager_config(settings.rules), mark_in(parts)), _pair_comment(settings)
        )
    comments = rule_comments(settings.rules)
    rules = rule_files(settings.rules)
    # With the operator's own receivers, the operator's routes decide what a severity means.
    has_our_routes = bool(settings.rules.receivers) and not settings.rules.has_existing_receivers
    own = own_groups(settings.own_files.rules, _promtool_refusal, needs_severity=has_our_routes)
    rules[NOMAD_FILE] = {"groups": [*rules[NOMAD_FILE]["groups"], *own]}
    files |= {name: rules_yaml(content, comments) for name, content in rules.items()}
    files |= nomad_templates(files)
    # These files are for the Prometheus Operator, and for a Prometheus whose configuration is managed elsewhere.
    groups = [group for content in rules.values() for group in content["groups"]]
    files["kubernetes/prometheusrule.yml"] = rules_yaml(prometheus_rule(groups, settings.manifest), comments)
    scrapes = relabelled(fragment_scrape_configs(settings.description), settings.description, settings.rules.dialect)
    scrapes = [with_login(job, settings) for job in scrapes]
    # Most configurations already have jobs with these two names, and Prometheus rejects duplicate job names.
    common = (JOB_PROMETHEUS, JOB_ALERTMANAGER)
    scrapes = [renamed(job, f"outrider-{job['job_name']}") if job["job_name"] in common else job for job in scrapes]
    files["fragments/scrape_configs.yml"] = to_yaml(
        {"scrape_configs": scrapes}, unmet(settings.description, settings.rules.dialect) + _JOBS_COMMENT
    )
    for name, page in runbook_pages(settings.rules, subject_of(settings, {})).items():
        files[f"runbooks/{name}.md"] = page
    files |= _mixin_runbooks(settings.rules)
    files |= dashboard_files(settings.rules) | provisioning_files(settings.description) | serve_files(settings)
    files |= own_dashboard_files(settings.own_files.dashboards)
    files |= job_files(settings) | mixin_files(settings.rules) | _mixin_dashboards(settings.rules)
    for name, targets in target_files(settings.description).items():
        files[name] = json.dumps(targets, indent=2) + "\n"
    return dict(sorted(files.items()))


def mixin_artefacts(settings: RuleSettings) -> dict[str, str]:
    """Return the same for the mixin alone, with its dashboards."""
    return mixin_files(settings) | _mixin_runbooks(settings) | dashboard_files(settings, MIXIN_DASHBOARDS)


def _mixin_runbooks(settings: RuleSettings) -> dict[str, str]:
    return {f"mixin/runbooks/{name}.md": page for name, page in mixin_runbook_pages(settings).items()}


def _mixin_dashboards(settings: RuleSettings) -> dict[str, str]:
    """Return the mixin's dashboards. Those of the full installation link to all others."""
    files = dashboard_files(mixin_settings(settings), MIXIN_DASHBOARDS)
    return {f"mixin/{name}": text for name, text in files.items()}


def _prometheus(settings: Settings) -> dict[str, Any]:
    config = prometheus_config(settings.description, ["rules/*.yml"])
    scrapes = relabelled(config["scrape_configs"], settings.description, settings.rules.dialect)
    return config | {
        "alerting": alerting_of(settings),
        "scrape_configs": [with_login(job, settings) for job in scrapes],
    }


def alertmanager_fragment(settings: Settings) -> dict[str, Any]:
    """Return the parts to add to an existing Alertmanager configuration."""
    parts = fragment(settings.rules, _routed_alerts(settings))
    return marked(parts, fingerprint(settings.rules, parts, message_templates(settings.rules)))


def _routed_alerts(settings: Settings) -> dict[str, bool]:
    """Return the alerts that our routes take, and whether each always has a `cluster` label."""
    alerts = {rule.alert: "cluster" in rule.surely_labelled for rule in rule_set(settings.rules).alerts}
    return {**alerts, TEST_ALERT: True}


def mark_in(parts: Mapping[str, Any]) -> str:
    """Return the fingerprint in *parts*, the result of `alertmanager_fragment`."""
    return str(parts["time_intervals"][-1]["name"])


def merged_alertmanager(settings: Settings, existing: Path, *, to_teams: bool = True) -> dict[str, str]:
    """Return the operator's Alertmanager configuration with ours merged in, and the templates to put beside it.

    With *to_teams*, alerts about jobs also use the operator's team routes. Raises SettingsError if *existing* cannot be
    read or merged.
    """
    return _merged_files(settings, existing, _former_names(settings, existing, lambda: None), to_teams=to_teams)


def _former_names(settings: Settings, existing: Path, open_alerts: OpenAlerts) -> list[FormerName]:
    text = read_text(existing)
    if not records_of_same_servers(settings, text):
        return []
    check_configuration(read_nodes(text, str(existing)), (), str(existing))
    notified.routing_in(text, existing)  # Raises if a route is malformed.
    return former_names(settings, text, open_alerts)


def _merged_files(
    settings: Settings, existing: Path, former: Sequence[FormerName], *, to_teams: bool
) -> dict[str, str]:
    text = read_text(existing)
    rules = settings.rules
    wanted = [each.channel.receiver for each in rules.receivers if isinstance(each.channel, Existing)]
    parts = alertmanager_fragment(settings)
    top = read_nodes(text, str(existing))
    check_configuration(top, wanted, str(existing))
    parts["templates"] = [templates := templates_name(existing)]
    if rules.receivers:
        routing = notified.routing_in(text, existing)
        parts["routes"] = list(_merged_routes(settings, node_at(top, "route"), routing, to_teams=to_teams))
    parts = with_former_names(parts, former, settings, text)
    text = without(text, former_prefixes(settings, text), str(existing))
    merged = merge(text, parts, prefix=prefix_of(rules), mark=mark_of(rules), file=str(existing), wanted=wanted)
    return {MERGED_FILE: merged, f"{Path(MERGED_FILE).parent}/{templates}": merged_templates(settings, existing)}


def _merged_routes(
    settings: Settings, root: yaml.Node | None, routing: notified.Routing, *, to_teams: bool
) -> Iterator[dict[str, Any]]:
    """Yield our top-level routes with the operator's choice of receivers, quiet hours and team routes."""
    alerts = _routed_alerts(settings)
    with_cluster = [name for name, has_cluster in alerts.items() if has_cluster]
    others = [name for name, has_cluster in alerts.items() if not has_cluster]
    their_root, about_jobs = read_route(root), job_alerts(with_cluster)
    for scope in scopes(settings, routing):
        for route in parent_routes(scope.rules, with_cluster, scope.matchers):
            children = [with_quiet_hours(each, root, scope.rules) for each in route["routes"]]
            if to_teams:
                [by_name] = conditions_in(route["matchers"][0])
                names = list(filter(by_name.holds, about_jobs))
                children = TeamRoutes(their_root, settings, scope.rules, names).added_to(children)
            yield route | {"routes": children}
    for route in parent_routes(settings.rules, others, []):
        yield route | {"routes": [with_quiet_hours(each, root, settings.rules) for each in route["routes"]]}
    yield from inhibitor_routes(settings.rules)


def recipients_in(settings: Settings, text: str) -> list[Recipients]:
    """Return who is notified for each region by the *text* of a generated or merged alertmanager.yml."""
    return recipients_of(settings.rules, notified.routing_in(text, MERGED_FILE), settings.description.external_labels)


def templates_name(existing: Path) -> str:
    """Return the name for our template file beside *existing*. Avoid the usual name if the operator already uses it."""
    usual, other = existing.with_name(TEMPLATES_FILE), "outrider-generated.tmpl"
    is_taken = usual.exists() and not read_text(usual).startswith(GENERATED)
    return other if is_taken or existing.with_name(other).exists() else TEMPLATES_FILE


def same_names(settings: Settings, place: object, names: Collection[str]) -> tuple[str, ...]:
    """Return a warning if our routes would also match the operator's alerts called *names*, found at *place*."""
    if not names or own_matchers(settings.rules) or not settings.rules.receivers:
        return ()
    sentence = (
        f"{place}: you use alert names that Outrider also uses: {', '.join(sorted(names))}. Outrider's routes can take"
        f" these alerts away from your receivers. Add `alert_labels: {{{OWN_LABEL}: {OWN_VALUE}}}` to outrider.yaml,"
        " so that they take only Outrider's alerts"
    )
    return (sentence,)


def alertmanager_merge(
    settings: Settings, existing: Path, *, to_teams: bool = True, open_alerts: OpenAlerts = lambda: None
) -> Merged:
    """Return the merged Alertmanager configuration, with warnings for the operator."""
    former = _former_names(settings, existing, open_alerts)
    files = _merged_files(settings, existing, former, to_teams=to_teams)
    text, ours = read_text(existing), [rule.alert for rule in rule_set(settings.rules).alerts]
    shared = same_names(settings, existing, named_alerts(node_at(read_nodes(text, str(existing)), "route"), ours))
    theirs = notified.routing_in(text, existing).without_ours()
    prefixes = former_prefixes(settings, text)
    is_first = prefix_of(settings.rules) not in text and not prefixes
    return Merged(
        program=ALERTMANAGER,
        theirs=existing,
        text=files[MERGED_FILE],
        beside={templates_name(existing): merged_templates(settings, existing)},
        sign=mark_in(alertmanager_fragment(settings)).rpartition("/")[2],
        records=(*records_of(settings), *(name.record for name in former)),
        former_prefixes=tuple(prefixes),
        notes=tuple(
            f"{existing}: the routes of the former cluster name {name.record.cluster} stay for its open alerts. A later"
            " --apply removes them once these alerts have ended"
            for name in former
        ),
        warnings=(
            *overruled(settings, theirs, recipients_in(settings, files[MERGED_FILE])),
            *foreign_inhibitions(settings, existing),
            *replaced_receivers(settings, existing, files),
            *unread_templates(settings, existing, templates_name(existing)),
            *shared * (not is_first),
        ),
        dangers=shared * is_first,
    )


def replaced_receivers(settings: Settings, existing: Path, merged: Mapping[str, str]) -> Iterator[str]:
    """Warn if *merged* removes or changes receivers from an earlier merge, possibly of another settings file."""
    rules = settings.rules
    prefix = prefix_of(rules)
    if names := replaced(read_text(existing), merged[MERGED_FILE], prefix=prefix):
        yield (
            f"{existing}: the merge replaced these receivers, which Outrider added earlier for cluster {rules.cluster}:"
            f" {', '.join(names)}. Two outrider.yaml files with the same cluster name overwrite each other's receivers."
            " If two of your files share a cluster name, give each file its own `cluster`, or list both regions in"
            " one file"
        )


def foreign_inhibitions(settings: Settings, existing: Path) -> Iterator[str]:
    """Yield a warning for each of the operator's rules in *existing* that would inhibit our alerts."""
    for found in findings(read_text(existing), our_alerts(settings.rules), equal_labels(settings.rules)):
        yield f"{existing}:{found.line}: this inhibition rule {found.effect}; add '{found.matcher}' to the rule's target_matchers"


def unrouted_severities(settings: Settings, cluster: str = "") -> list[str]:
    """Return the severities that should notify somebody, and reach no receiver in *cluster*, or else in some cluster."""
    rules = settings.rules
    places = [{"cluster": name} for name in rules.clusters if cluster in {"", name}]
    if not label(rules, "cluster"):
        places = [{}]
    severities = [each.value for each in NOTIFYING]
    return [
        each
        for each in severities
        if any(receivers_of(rules, TEST_ALERT, each, place) == (NOBODY,) for place in places)
    ]


def build(settings: Settings, out: Path) -> list[Path]:
    """Write every artefact below *out*, leave unchanged files untouched, and return their paths in sorted order."""
    return write(artefacts(settings), out)


def write(files: dict[str, str], out: Path, existing: Path | None = None, prometheus: Path | None = None) -> list[Path]:
    """Write all *files* below *out* or none, leave unchanged ones untouched, and return their paths in the order given.

    *existing* and *prometheus* are the operator's configurations, whose secrets the merged files hold. Raises NotWritten.
    Afterwards, delete the copies of dashboards that the settings no longer name. Raises OSError if that fails.
    """
    sources = {MERGED_FILE: existing, MERGED_PROMETHEUS_FILE: prometheus}
    obsolete, record = obsolete_copies(files, out), record_of(files, out)
    contents = files | {RECORD: record} if record else files
    write_files(File(out / name, text, secrets_of=sources.get(name)) for name, text in contents.items())
    for path in obsolete:
        path.unlink(missing_ok=True)
    if not record:
        (out / RECORD).unlink(missing_ok=True)
    return [out / name for name in files]


def stale(settings: Settings, out: Path) -> list[Path]:
    """Return the artefacts below *out* that are missing or differ from what the settings give."""
    return differing(artefacts(settings), out)


def differing(files: Mapping[str, str], out: Path) -> list[Path]:
    """Return the paths of those *files* that are missing below *out*, or have another content, and of obsolete copies."""
    return obsolete_copies(files, out) + [
        out / name
        for name, text in files.items()
        if not (out / name).is_file() or (out / name).read_text(encoding="utf-8", errors="replace") != text
    ]


def check(settings: Settings, out: Path, *, has_merged: bool = False) -> list[Check]:
    """Run promtool and amtool, if installed, on the files below *out*. *has_merged* includes the merged file."""
    configs = [] if settings.rules.has_existing_receivers else ["alertmanager.yml"]
    configs += [MERGED_FILE] if has_merged else []
    too_old = _too_old(settings) if configs else None
    return [
        # Check only the syntax, because certificates and tokens may exist only on Prometheus's machine. That also skips
        # the rules, so they are checked separately.
        _explained(
            _run(Tool.PROMTOOL, "prometheus.yml", "check", "config", "--syntax-only", str(out / "prometheus.yml"))
        ),
        _run(Tool.PROMTOOL, "rules", "check", "rules", str(out / NOMAD_FILE)),
        *(too_old or _run(Tool.AMTOOL, name, "check-config", str(out / name)) for name in configs),
    ]


def check_rules(file: Path) -> Check:
    """Run promtool, if installed, on one rule file."""
    return _run(Tool.PROMTOOL, file.name, "check", "rules", str(file))


def refuse_bad_rules(text: str) -> None:
    """Raise SettingsError if promtool rejects the rule file *text*. Prometheus would then load no rule at all."""
    with tempfile.TemporaryDirectory() as scratch:
        verdict = check_rules(*write({"rules.yml": text}, Path(scratch)))
    if verdict.passed is False:
        raise SettingsError(f"Prometheus would refuse your alerts: {verdict.output.replace(f'{scratch}/', '')}")


def _promtool_refusal(group: dict[str, Any]) -> str:
    """Return why promtool rejects *group*, without the place in the temporary file; empty if it does not."""
    with tempfile.TemporaryDirectory() as scratch:
        [file] = write({"rules.yml": to_yaml({"groups": [group]})}, Path(scratch))
        verdict = check_rules(file)
    if verdict.passed is not False:
        return ""
    place = re.compile(rf'{re.escape(str(file))}: (\d+:\d+: )*(group ".*?", rule \d+, ".*?": )?')
    lines = re.sub(r"\n +(?=line \d)", " ", verdict.output).splitlines()  # An error of YAML has a second line.
    reasons = [place.sub("", line).strip() for line in lines if place.search(line)]
    return "; ".join(dict.fromkeys(reasons)) or verdict.output or "promtool failed"


def check_merged_prometheus(out: Path, theirs: Path) -> Check:
    """Run promtool on the merged prometheus.yml below *out*. Inconclusive if promtool also rejects *theirs*."""
    try:
        find_tool(Tool.PROMTOOL)
    except ToolError:
        return Check(MERGED_PROMETHEUS_FILE, None, "")

    def checked(file: Path) -> Check:
        return _run(Tool.PROMTOOL, MERGED_PROMETHEUS_FILE, "check", "config", "--syntax-only", str(file))

    return _explained(_of_the_merge(Tool.PROMTOOL, checked, out / MERGED_PROMETHEUS_FILE, theirs))


def check_merged_alertmanager(settings: Settings, out: Path, theirs: Path) -> Check:
    """Run amtool on the merged alertmanager.yml below *out*. Inconclusive if amtool also rejects *theirs*."""

    def checked(file: Path) -> Check:
        return _run(Tool.AMTOOL, MERGED_FILE, "check-config", str(file))

    return _too_old(settings) or _of_the_merge(Tool.AMTOOL, checked, out / MERGED_FILE, theirs)


def check_templates(merged: Merged, out: Path) -> list[Check]:
    """Let amtool render each of our texts that *merged* uses, together with the operator's templates."""
    calls = "".join(sorted(set(TEMPLATE_CALL.findall(merged.text))))
    [ours] = merged.beside
    listed = map(text_at, items_at(read_nodes(merged.text, merged.name), "templates"))
    files = [(out / merged.name if name == ours else merged.theirs).parent / name for name in listed]
    words = ["template", "render", *(f"--template.glob={file}" for file in files), f"--template.text={calls}"]
    return [_run(Tool.AMTOOL, ours, *words)] if calls else []


def _of_the_merge(tool: Tool, checked: Callable[[Path], Check], merged: Path, theirs: Path) -> Check:
    result = checked(merged)
    if result.passed is not False or (original := checked(theirs)).passed is not False:
        return result
    reason = " ".join(original.output.partition("FAILED:")[2].split()) or original.output
    return Check(
        result.name,
        None,
        f"{result.name} was not checked, because {tool.value[0]} already rejects your original file {theirs}: {reason}",
    )


def _explained(result: Check) -> Check:
    """Return promtool's result, with an explanation if this promtool does not support a service discovery."""
    missing = re.search(r"field (\w+_sd_configs) not found", result.output)
    if missing is None:
        return result
    reason = (
        f"\nthe installed promtool does not support {missing[1]}. Debian's Prometheus package also lacks"
        f" {missing[1]} and will reject the file. Install the upstream Prometheus, or set `discovery` to http or file"
    )
    return replace(result, output=f"{result.output}{reason}")


def _too_old(settings: Settings) -> Check | None:
    """Return a skipped check if amtool is older than the target Alertmanager; otherwise None."""
    wanted = settings.rules.alertmanager_version
    try:
        program = find_tool(Tool.AMTOOL)
        finished = subprocess.run(
            [program, "--version"],
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=_CHECK_TIMEOUT_SECONDS,
            check=False,
        )
        version = parse_version((finished.stdout + finished.stderr).partition("version ")[2].split("+")[0].split()[0])
    except ToolError, ValueError, IndexError:
        return None
    if version >= wanted:
        return None
    reason = (
        f"alertmanager.yml was not checked, because {program} (version {version}) is older than your"
        f" `alertmanager_version` setting ({wanted})"
    )
    return Check("alertmanager.yml", None, reason)


def _pair_comment(settings: Settings) -> str:
    """Return the header comment of alertmanager.yml about clustering; empty for a single Alertmanager."""
    addresses = settings.description.alertmanagers
    if len(addresses) < 2:
        return ""
    hosts = [watcher(address).address.rpartition(":")[0] for address in addresses]
    lines = [
        "All Alertmanagers read this same file. The Alertmanagers gossip to deduplicate notifications and share silences.",
        "Start each Alertmanager with the addresses of the others:",
        *(
            f"  {address}: --cluster.listen-address=0.0.0.0:9094 --cluster.peer-timeout=5s "
            + " ".join(f"--cluster.peer={peer}:9094" for place, peer in enumerate(hosts) if place != number)
            for number, address in enumerate(addresses)
        ),
        "Anybody who reaches port 9094 can silence alerts, unless you add --cluster.tls-config.",
        "Prometheus sends every alert to every Alertmanager (see prometheus.yml). Never put a load balancer in between.",
    ]
    return "".join(f"# {line}\n" for line in lines)


def _run(tool: Tool, subject: str, *arguments: str) -> Check:
    """Run *tool*. If it is not installed, run our built-in checks on the files among its *arguments*."""
    try:
        program = find_tool(tool)
    except ToolError:
        files = (Path(each) for each in arguments if each.endswith(".yml"))
        faults = [f"{file}: {fault}" for file in files for fault in faults_in(file)]
        if faults:
            return Check(subject, passed=False, output="\n".join(faults))
        return Check(
            subject, None, f"{tool.value[0]} was not found, so Outrider ran only its built-in checks on {subject}"
        )
    result = subprocess.run(
        [program, *arguments],
        capture_output=True,
        encoding="utf-8",
        errors="replace",
        timeout=_CHECK_TIMEOUT_SECONDS,
        check=False,
    )
    return Check(subject, result.returncode == 0, (result.stdout + result.stderr).strip())

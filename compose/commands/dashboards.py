"""`outrider dashboards`: builds dashboards, imports them into Grafana, and compares them with Grafana's."""

import json
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import click

from alert_rules.choices.settings import SHIPPED, RuleSettings
from compose.commands.default_rules import rules_or_defaults
from compose.commands.preview import preview_command
from compose.commands.shared import errors_as_sentences, out_option, settings_file
from compose.grafana_api import Grafana, GrafanaError
from compose.install.builder.generate import write
from compose.install.builder.own_content import KEPT_BY_GRAFANA, own_dashboard_files, own_dashboards
from compose.settings.file import load_settings
from compose.settings.own_files import OwnFile
from compose.settings.yaml_reader import SettingsError
from dashboards.lint import lint
from dashboards.render import DASHBOARDS, PROVISIONED, TAG, DataSource, dashboard_files, document_of
from telemetry.apis.tokens import GRAFANA_NAMES, TokenError, token_or_remedy

FOLDER_UID = "outrider"
_DIFFERENCES_SHOWN = 20


def _grafana[F: Callable[..., Any]](command: F) -> F:
    url = click.option(
        "--grafana", "url", required=True, metavar="URL", help="The URL at which you open Grafana in a browser."
    )
    token = click.option(
        "--token-file",
        type=click.Path(path_type=Path),
        required=True,
        help="File that contains a Grafana service account token. The account needs the Editor role.",
    )
    return settings_file(url(token(command)))


@click.group("dashboards")
def dashboards_group() -> None:
    """Build the dashboards, view them, import them into Grafana, or compare them with Grafana's."""


dashboards_group.add_command(preview_command)


@dashboards_group.command("build")
@settings_file
@out_option(help="Directory for the dashboards.")
def build_command(file: Path, out: Path) -> None:
    """Write only the dashboards, and check them.

    To load the dashboards, provision OUT/dashboards in Grafana, or run `outrider dashboards import`. To upload them on
    Grafana's "Import" page, use the files in OUT/dashboards-by-hand.
    """
    with errors_as_sentences(SettingsError, GrafanaError):
        files = dashboard_files(rules_or_defaults(file))
        own = own_dashboard_files(_own_files(file))
    for path in write(files | own, out):
        click.echo(f"wrote {path}")
    findings = [finding for text in files.values() for finding in lint(json.loads(text))]
    for finding in findings:
        click.echo(f"Error: {finding}", err=True)
    click.echo(f"{len(DASHBOARDS)} dashboards, {len(findings)} findings")
    sys.exit(1 if findings else 0)


@dashboards_group.command("import")
@_grafana
@click.option("--folder", default="Outrider", show_default=True, help="Folder in Grafana; created if it is missing.")
@click.option(
    "--datasource",
    default="",
    metavar="NAME",
    help="Name or uid of the data source on which the dashboards open. Default: the source with Outrider's series.",
)
@click.option("--dry-run", is_flag=True, help="Only show what would change.")
def import_command(file: Path, url: str, token_file: Path, folder: str, *, dry_run: bool, datasource: str = "") -> None:
    """Import the dashboards into Grafana, replacing earlier versions of them.

    Nothing is imported if Grafana has a dashboard with the same uid but without the tag `outrider`.
    """
    with errors_as_sentences(SettingsError, GrafanaError, TokenError):
        rules = rules_or_defaults(file)
        grafana = Grafana(url, _token(token_file))
        own = own_dashboards(_own_files(file))
        there = {uid: grafana.dashboard(uid) for uid in (*(each.uid for each in DASHBOARDS), *own)}
        for uid, found in there.items():
            if found is not None and TAG not in (found["dashboard"].get("tags") or []):
                raise GrafanaError(
                    f"nothing was imported: Grafana at {url} already has a dashboard with the uid {uid!r}. The existing"
                    f" dashboard lacks the tag {TAG!r}, so it may not belong to Outrider. To keep the dashboard, change"
                    f" its uid. To let Outrider replace the dashboard, add the tag {TAG!r} to it"
                )
        earlier = next(filter(None, map(_source_of, there.values())), PROVISIONED)
        source = _named_source(grafana, datasource) if datasource else _found_source(grafana, rules, earlier)
        documents = {each.uid: document_of(each, rules, source) for each in DASHBOARDS}
        documents |= {uid: _opening_on(source, document) for uid, document in own.items()}
        _place(grafana, folder, dry_run=dry_run)
        counts = {"new": 0, "changed": 0, "unchanged": 0}
        for uid, document in documents.items():
            state = _state(there[uid], document)
            counts[state] += 1
            if state == "unchanged" or dry_run:
                click.echo(f"{'would be ' if dry_run and state != 'unchanged' else ''}{state}: {uid}")
                continue
            version = grafana.save(document, FOLDER_UID, "outrider dashboards import")
            click.echo(f"{state}: {uid}, now version {version}")
    click.echo(", ".join(f"{count} {state}" for state, count in counts.items()))


@dashboards_group.command("diff")
@_grafana
def diff_command(file: Path, url: str, token_file: Path) -> None:
    """Show how the dashboards in Grafana differ from the settings. The exit code is 1 if they differ."""
    differing = 0
    with errors_as_sentences(SettingsError, GrafanaError, TokenError):
        rules = rules_or_defaults(file)
        grafana = Grafana(url, _token(token_file))
        documents = {each.uid: document_of(each, rules) for each in DASHBOARDS} | own_dashboards(_own_files(file))
        for uid, document in documents.items():
            found = grafana.dashboard(uid)
            lines = _differences(found, _opening_on(_source_of(found) or PROVISIONED, document))
            differing += bool(lines)
            for line in lines[:_DIFFERENCES_SHOWN]:
                click.echo(f"{uid}: {line}")
            if len(lines) > _DIFFERENCES_SHOWN:
                click.echo(f"{uid}: and {len(lines) - _DIFFERENCES_SHOWN} more")
    click.echo(f"{differing} of {len(documents)} dashboards differ")
    sys.exit(1 if differing else 0)


def _own_files(file: Path) -> tuple[OwnFile, ...]:
    return load_settings(file).own_files.dashboards if file.exists() else ()


def _opening_on(source: DataSource, document: dict[str, Any]) -> dict[str, Any]:
    """Return *document* with *source* chosen, if its first variable is a Prometheus data source."""
    match document.get("templating"):
        case {"list": [{"type": "datasource", "query": "prometheus"} as first, *others]}:
            chosen = first | {"current": {"text": source.name, "value": source.uid}}
            return document | {"templating": {**document["templating"], "list": [chosen, *others]}}
    return document


def _differences(found: dict[str, Any] | None, document: dict[str, Any]) -> list[str]:
    """Return one line for each difference between the dashboard *found* in Grafana and *document*."""
    if found is None:
        return ["is missing in Grafana"]
    if "newer_form" in found:
        return [
            f"was saved in Grafana's newer format ({found['newer_form']}); `outrider dashboards import` replaces it"
        ]
    return list(differences(_comparable(found["dashboard"]), document))


def differences(there: Any, ours: Any, place: str = "") -> Iterator[str]:
    """Yield each value that differs between *there*, from Grafana, and *ours*, with its path."""
    if isinstance(there, dict) and isinstance(ours, dict):
        for name in sorted(there.keys() | ours.keys()):
            at = f"{place}.{name}" if place else name
            if name not in there:
                yield f"{at} is missing in Grafana"
            elif name not in ours:
                yield f"{at} is only in Grafana"
            else:
                yield from differences(there[name], ours[name], at)
    elif isinstance(there, list) and isinstance(ours, list):
        for number, (one, other) in enumerate(zip(there, ours, strict=False)):
            yield from differences(one, other, f"{place}[{number}]")
        if len(there) != len(ours):
            yield f"the list {place} has {len(there)} items in Grafana, but should have {len(ours)}"
    elif there != ours:
        yield f"the field {place} is {_short(there)} in Grafana, but should be {_short(ours)}"


def _source_of(found: dict[str, Any] | None) -> DataSource | None:
    """Return the data source on which the dashboard *found* in Grafana opens."""
    match (found or {}).get("dashboard", {}).get("templating"):
        case {"list": [{"type": "datasource", "current": {"text": str(name), "value": str(uid)}}, *_]}:
            return DataSource(name, uid)
    return None


def _named_source(grafana: Grafana, name: str) -> DataSource:
    try:
        sources = grafana.data_sources()
    except GrafanaError as error:
        click.echo(f"WARNING: cannot verify the data source {name!r}: {error}")
        return DataSource(name, name)  # Grafana looks for the uid, and then for the name.
    for each in sources:
        if name in (each.name, each.uid):
            return each
    known = ", ".join(repr(each.name) for each in sources) or "none"
    raise GrafanaError(f"nothing was imported: Grafana has no Prometheus data source {name!r}; it has {known}")


def _found_source(grafana: Grafana, rules: RuleSettings, earlier: DataSource) -> DataSource:
    """Return a data source with the series of *rules*. Keep the *earlier* one unless it is known not to have them."""
    selector = "outrider:servers_expected"
    if rules is not SHIPPED:  # Without a settings file, any cluster counts.
        selector = rules.dialect.expression(selector)
    reasons, sources = [], []
    try:
        sources = grafana.data_sources()
    except GrafanaError as error:
        reasons.append(f" {error}.")
    for each in sorted(sources, key=lambda each: each.uid != earlier.uid):
        try:
            if grafana.has_series(each, selector):
                click.echo(f"data source: {each.name}")
                return each
        except GrafanaError as error:
            reasons.append(f" {each.name!r} cannot be queried ({error}).")
            if each.uid == earlier.uid:
                break
    click.echo(
        f"WARNING: found no data source with Outrider's series, so the dashboards may be empty.{''.join(reasons)}"
        " Import them again when Prometheus has loaded the rules, or add --datasource NAME"
    )
    return earlier


def _place(grafana: Grafana, title: str, *, dry_run: bool) -> None:
    """Create the folder if it is missing."""
    if grafana.has_folder(FOLDER_UID):
        return
    if not dry_run:
        grafana.make_folder(FOLDER_UID, title)
    click.echo(f"{'would be ' if dry_run else ''}new: folder {title}")


def _state(found: dict[str, Any] | None, document: dict[str, Any]) -> str:
    if found is None:
        return "new"
    is_same = _comparable(found["dashboard"]) == document and found.get("meta", {}).get("folderUid") == FOLDER_UID
    return "unchanged" if is_same else "changed"


def _comparable(document: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in document.items() if name not in KEPT_BY_GRAFANA}


def _short(value: Any) -> str:
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= 80 else f"{text[:77]}..."


def _token(path: Path) -> str:
    return token_or_remedy(path, "give the token file with --token-file", GRAFANA_NAMES)

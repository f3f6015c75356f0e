"""`outrider configure`: generates a valid outrider.yaml from a running cluster."""

from dataclasses import replace
from pathlib import Path

import click

from alert_rules.notifications.fragment import OWN_LABEL, OWN_VALUE
from alert_rules.notifications.routes import place_labels
from alert_rules.output.yaml_files import write_if_changed
from compose.api_access import alertmanager_credentials, is_named, named, prometheus_token_files
from compose.commands.cluster_options import Asked, asks_around
from compose.install.configure.ask_nomad import ask_nomad, with_aliases
from compose.install.configure.ask_watchers import ask_alertmanager, ask_grafana, ask_prometheus
from compose.install.configure.delivery import find_delivery
from compose.install.configure.found import ConfigureError, Found, FoundPrometheus
from compose.install.configure.identity import name_in_file, regions_by_cluster, shares_server
from compose.install.configure.remembered import remembered
from compose.install.configure.renewal import NotOurs, is_generated
from compose.install.configure.report import addition_notes, changes, next_steps, notes, token_notes
from compose.install.configure.rewrite import refuse_losses, rewritten
from compose.install.configure.scraping import Fleet
from compose.install.configure.text import cluster_name
from compose.install.configure.token import PASSWORD_FILE, create_password, create_token
from compose.settings.backend import Login
from compose.settings.file import Settings, parse_settings
from compose.settings.yaml_loader import BYTES_MAX
from compose.settings.yaml_reader import SettingsError
from telemetry.nomad.refusals import MANAGEMENT_TOKEN, READING_TOKEN
from telemetry.scrape.description import DiscoveryMode
from telemetry.shared.commands import Place
from telemetry.shared.saved_text import NoText, read_saved
from telemetry.shared.terminal import fail, say_lines
from telemetry.shared.whole_files import NotWritten


@click.command("configure")
@asks_around
def configure_command(asked: Asked, file: Path) -> None:
    """Write outrider.yaml from a running cluster and its monitoring. Run `outrider build` afterwards.

    The command connects only to the addresses that you give, to the cluster's servers, and to the Alertmanagers
    of your Prometheus. It changes nothing in the
    cluster unless you pass --create-token. A second run keeps your edits to the file. With ACLs, the token needs
    agent:read and node:read. The option --create-token needs a management token.

    For several clusters, run the command once for each, with --cluster NAME.
    """
    try:
        old = _old(file)
        before = _settings_in(old, file)
        found = _identified(asked, before)
        asked = _completed(asked, found, before)
        found = _with_watchers(asked, found, before)
        found = _with_access(found, before, file, is_new=not old.strip())
        new = rewritten(old, before, found, asked.command, replaces=asked.replaces)
        settings = parse_settings(new.text, str(file))
        if before is not None:
            _keep_regions(file, before, settings, found)
            refuse_losses(before, settings, found)
        created = [_token(asked, found, before, settings)] if found.token_file else []
        created += [create_password(Path(found.password_file))] if found.password_file and not old.strip() else []
        write_if_changed(file, new.text)
    except (ConfigureError, NotWritten) as error:
        fail(f"Error: {error}")
    except NotOurs as error:
        fail(f"Error: {file} {error}, so the file was not changed; give a new file with -f")
    except SettingsError as error:
        fail(f"Error: nothing was written, because the settings would be invalid: {error}")
    tokens = token_notes(prometheus_token_files(settings.description))
    for line in (
        *changes(file, old, new),
        f"read cluster {cluster_name(found)} at {_place(asked, found).public_address}",
        *created,
        *(addition_notes(found, before, settings) if before else ()),
        *notes(found, has_receivers=bool(settings.rules.receivers)),
        *tokens,
        *next_steps(found, file, is_deployed=bool(settings.deploy.client)),
    ):
        say_lines(line)


def _settings_in(text: str, file: Path) -> Settings | None:
    """Return the settings in the existing file; None if it is empty. Raises ConfigureError and NotOurs."""
    if not text.strip():
        return None
    try:
        return parse_settings(text, str(file))
    except SettingsError as error:
        if not is_generated(text):
            raise NotOurs(f"was not written by `outrider configure` and is invalid ({error})") from None
        # Without the listed servers, another cluster could overwrite them unnoticed.
        raise ConfigureError(f"nothing was written, because the settings are invalid: {error}") from None


def _identified(asked: Asked, before: Settings | None) -> Found:
    """Ask Nomad, and find its cluster among those of the file. Raises ConfigureError."""
    cluster = ask_nomad(asked.api, MANAGEMENT_TOKEN if asked.create_token else READING_TOKEN)
    found = Found(cluster=cluster, name=asked.cluster, token_file=asked.create_token if cluster.has_acl else "")
    if before is None:
        return found
    listed = [server for region in before.description.regions for server in region.servers]
    cluster = with_aliases(cluster, [server.address for server in listed if not server.raft_id])
    name = name_in_file(before, cluster, _place(asked, found).public_address, asked.cluster, replaces=asked.replaces)
    others = regions_by_cluster(before)
    others.pop(name, None)
    return replace(found, cluster=cluster, name=name, others=others)


def _completed(asked: Asked, found: Found, before: Settings | None) -> Asked:
    """Return the options to record, now that the cluster is known. Raises ConfigureError."""
    if before is None:
        return asked
    known = remembered(before.source, before, found.name)
    if found.others and asked.cluster and asked.receiver != known.get("receiver", ""):
        raise ConfigureError(
            f"--receiver {asked.receiver} would also get the alerts of {', '.join(found.others)}. For one cluster, add a"
            " route on its name to your Alertmanager, and leave out --receiver. For all clusters, leave out --cluster"
        )
    if found.others or "cluster" in known:
        asked = replace(asked, cluster=found.name)
    return replace(asked, create_token=asked.create_token or known.get("create_token", ""))


def _place(asked: Asked, found: Found) -> Place:
    return Place(region=found.cluster.region, address=asked.api.address, tls_server_name=found.cluster.asked_as)


def _token(asked: Asked, found: Found, before: Settings | None, settings: Settings) -> str:
    """Create the cluster's token, and return a summary. Raises ConfigureError and NotWritten."""
    file = Path(found.token_file)
    is_own = False
    for name, regions in regions_by_cluster(before).items():
        if before is None or Path(before.token_file_of(regions[0])).resolve() != file.resolve():
            continue
        if name != found.name:
            raise ConfigureError(f"{file} is the token file of cluster {name}; pass a different path to --create-token")
        is_own = shares_server(found.cluster, regions)
    api = named(asked.api, found.cluster.asked_as)
    return create_token(api, _place(asked, found), file, settings.serve, is_own=is_own)


def _prometheus(asked: Asked, found: Found, old: Settings | None) -> FoundPrometheus:
    """Ask the back end. The login comes from the options, or else from the present file's entry for that address."""
    login = asked.login
    if old is not None and login == Login() and is_named(asked.prometheus, old):
        login = old.login
    has_our_discovery = old is not None and old.description.discovery is DiscoveryMode.HTTP
    fleet = None
    if asked.cluster:
        own = [] if asked.replaces else regions_by_cluster(old).get(found.name, [])
        fleet = Fleet(name=found.name, own=own, others=found.others)
    prometheus = ask_prometheus(
        asked.prometheus, found.cluster, login, has_our_discovery=has_our_discovery, fleet=fleet
    )
    labelled = prometheus.scraping.cluster if prometheus.scraping else ""
    if asked.cluster and labelled and labelled != asked.cluster:
        raise ConfigureError(
            f"the cluster's name is {asked.cluster}, but its targets in your Prometheus are labelled {labelled}; name"
            f" the cluster {labelled}, or change the label"
        )
    return prometheus


def _with_watchers(asked: Asked, found: Found, old: Settings | None) -> Found:
    if asked.prometheus:
        found = replace(found, prometheus=_prometheus(asked, found, old))
    if asked.alertmanager:
        login = alertmanager_credentials(asked.alertmanager, old)
        if asked.alertmanager_login != Login():
            login = asked.alertmanager_login.credentials()
        alertmanager = ask_alertmanager(
            asked.alertmanager, found.name, (), asked.receiver, _alert_labels(asked, found, old), login
        )
        found = replace(found, alertmanager=alertmanager)
    found = replace(found, delivery=find_delivery(found, old, asked.alertmanager_login, asked.external_labels))
    return replace(found, grafana=ask_grafana(asked.grafana) if asked.grafana else "")


def _alert_labels(asked: Asked, found: Found, old: Settings | None) -> list[dict[str, str]]:
    """Return the labels that the alerts of each region of the new file will have."""
    shared = {OWN_LABEL: OWN_VALUE}
    names: dict[str, str] = {}
    if old is not None:
        shared = {**old.description.external_labels, **old.rules.alert_labels}
        names = dict(old.rules.label_names)
    elif found.prometheus and found.prometheus.sending:
        shared = {**found.prometheus.sending.added_labels, **shared}
    shared = {**(asked.external_labels or {}), **shared}
    if found.prometheus and found.prometheus.scraping:
        names = dict(found.prometheus.scraping.labels)
    places = [(cluster_name(found), region.name) for region in found.cluster.regions]
    places += [(cluster, region.name) for cluster, regions in found.others.items() for region in regions]
    return [shared | place_labels(names, cluster, region) for cluster, region in sorted(places)]


def _keep_regions(file: Path, before: Settings, after: Settings, found: Found) -> None:
    """Raise ConfigureError if the new settings would stop watching a region only because this token cannot read it."""
    kept = {region.name for region in regions_by_cluster(after).get(found.name, after.description.regions)}
    for region in regions_by_cluster(before).get(found.name, ()):
        if region.name in found.cluster.denied and region.name not in kept:
            raise ConfigureError(
                f"{file} was not changed, because region {region.name} refused your ACL token; use a global token"
            )


def _with_access(found: Found, before: Settings | None, file: Path, *, is_new: bool) -> Found:
    """An existing installation keeps its access. A password would lock Prometheus out, and signed links grant a right."""
    if is_new:
        password_file = str(file.absolute().with_name(PASSWORD_FILE)) if found.cluster.has_acl else ""
        return replace(found, password_file=password_file, has_signed_links=True)
    if before is None:
        return found
    has_signed_links = before.serve is not None and bool(before.serve.signed_links)
    password_file = before.serve.password_file if before.serve else ""
    return replace(found, password_file=password_file, has_signed_links=has_signed_links)


def _old(file: Path) -> str:
    try:
        return read_saved(file, BYTES_MAX)
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise ConfigureError(f"{file} cannot be read: {error.strerror}; give another file with -f") from None
    except NoText as error:
        raise ConfigureError(f"{file} was not changed, because it {error}") from None

"""`outrider configure`: generates a valid outrider.yaml from a running cluster."""

from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from alert_rules.alertmanager.fragment import OWN_LABEL
from alert_rules.output.yaml_files import write_if_changed
from compose.api_access import is_named, named, prometheus_token_files
from compose.commands.cluster_options import Asked, asks_around
from compose.install.configure.ask_nomad import ask_nomad
from compose.install.configure.ask_watchers import ask_alertmanager, ask_grafana, ask_prometheus
from compose.install.configure.found import ConfigureError, Found, FoundCluster, FoundPrometheus
from compose.install.configure.renewal import NotOurs, Renewal, first, renewed
from compose.install.configure.report import changes, next_steps, notes, token_notes
from compose.install.configure.text import OWN_ALERTS, blocks, cluster_name
from compose.install.configure.token import PASSWORD_FILE, create_password, create_token
from compose.settings.backend import Login
from compose.settings.file import Settings, parse_settings
from compose.settings.yaml_loader import BYTES_MAX
from compose.settings.yaml_reader import SettingsError
from telemetry.nomad.refusals import MANAGEMENT_TOKEN, READING_TOKEN
from telemetry.scrape.description import Discovery
from telemetry.shared.saved_text import NoText, read_saved
from telemetry.shared.terminal import fail, say_lines
from telemetry.shared.whole_files import NotWritten


@click.command("configure")
@asks_around
def configure_command(asked: Asked, file: Path) -> None:
    """Write outrider.yaml from a running cluster and its monitoring. Run `outrider build` afterwards.

    The command connects only to the addresses that you give and to the cluster's servers. It changes nothing in the
    cluster unless you pass --create-token. A second run keeps your edits to the file. With ACLs, the token needs
    agent:read and node:read. The option --create-token needs a management token.
    """
    try:
        old = _old(file)
        found = _found(asked, before := _settings_in(old))
        # An existing installation gets no password, because its Prometheus would be locked out.
        is_guarded = found.cluster.has_acl and not old.strip()
        kept = before.description.serve_password_file if before else ""
        found = replace(found, password_file=str(file.absolute().with_name(PASSWORD_FILE)) if is_guarded else kept)
        new = _renewed(file, old, found, asked.command)
        settings = parse_settings(new.text, str(file))
        _keep_regions(file, old, settings, found)
        api = named(asked.api, found.cluster.asked_as)
        created = [create_token(api, Path(found.token_file), settings.serve)] if found.token_file else []
        created += [create_password(Path(found.password_file))] if is_guarded else []
        write_if_changed(file, new.text)
    except (ConfigureError, NotWritten) as error:
        fail(f"Error: {error}")
    except SettingsError as error:
        fail(f"Error: nothing was written, because the settings would be invalid: {error}")
    tokens = token_notes(prometheus_token_files(settings.description))
    for line in (
        *changes(file, old, new),
        *created,
        *notes(found, has_receivers=bool(settings.rules.receivers)),
        *tokens,
        *next_steps(found, file, is_deployed=bool(settings.deploy.client)),
    ):
        say_lines(line)


def _settings_in(text: str) -> Settings | None:
    """Return the settings in the existing file; None if it is missing or invalid."""
    try:
        return parse_settings(text)
    except SettingsError:
        return None


def _prometheus(asked: Asked, cluster: FoundCluster, old: Settings | None) -> FoundPrometheus:
    """Ask the back end. The login comes from the options, or else from the present file's entry for that address."""
    login = asked.login
    if old is not None and login == Login() and is_named(asked.prometheus, old):
        login = old.login
    has_our_discovery = old is not None and old.description.discovery is Discovery.HTTP
    return ask_prometheus(asked.prometheus, cluster, login, has_our_discovery=has_our_discovery)


def _found(asked: Asked, old: Settings | None) -> Found:
    cluster = ask_nomad(asked.api, MANAGEMENT_TOKEN if asked.create_token else READING_TOKEN)
    found = Found(cluster=cluster, token_file=asked.create_token if cluster.has_acl else "")
    if asked.prometheus:
        found = replace(found, prometheus=_prometheus(asked, cluster, old))
    if asked.alertmanager:
        regions = [region.name for region in found.cluster.regions]
        found = replace(
            found, alertmanager=ask_alertmanager(asked.alertmanager, cluster_name(found), regions, asked.receiver)
        )
    return replace(found, grafana=ask_grafana(asked.grafana) if asked.grafana else "")


def _keep_regions(file: Path, old: str, settings: Settings, found: Found) -> None:
    """Raise ConfigureError if the new *settings* would stop watching a region only because this token cannot read it."""
    lost = set(found.cluster.denied) - {region.name for region in settings.description.regions}
    with suppress(SettingsError):
        for region in parse_settings(old).description.regions if lost else ():
            if region.name in lost:
                raise ConfigureError(
                    f"{file} was not changed, because region {region.name} refused your ACL token; use a global token"
                    " (`nomad acl token create -global`)"
                )


def _old(file: Path) -> str:
    try:
        return read_saved(file, BYTES_MAX)
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise ConfigureError(f"{file} cannot be read: {error.strerror}; give another file with -f") from None
    except NoText as error:
        raise ConfigureError(f"{file} {error}, so the file was not changed; give another file with -f") from None


def _renewed(file: Path, old: str, found: Found, command: str) -> Renewal:
    texts = {block.key: str(block) for block in blocks(found)}
    if OWN_LABEL in old or (found.alertmanager and not old.strip()):
        texts[OWN_ALERTS.key] = str(OWN_ALERTS)
    if not old.strip():
        return Renewal(first(texts, command), {})
    try:
        return renewed(old, texts, command)
    except NotOurs as error:
        raise ConfigureError(f"{file} {error}, so the file was not changed; give a new file with -f") from None

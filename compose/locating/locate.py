"""The one place that decides which cluster and region a command talks to, and with which token.

Options win over the environment. The shell's token is used only for the cluster that the shell points at, and a token
in outrider.yaml only for the cluster that lists it.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from compose.locating.identity import Agents, Match, any_of, same_cluster, same_region
from compose.locating.in_file import FileSearch
from compose.locating.request import Destination, NotLocated, Request
from compose.locating.shell import Shell, checked_url, ways_to, without_secrets
from compose.settings.file import Settings, ShortSettings, load_any_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.commands import Place


def locate(request: Request, settings: Settings | None = None) -> Destination:
    """Return the region that *request* means. Pass the *settings* of its file if they are loaded. Raises NotLocated."""
    request = replace(request, addresses=tuple(map(checked_url, request.addresses)))
    shell = Shell(request.credentials)
    if request.file is None and not request.path.exists():
        return _without_file(request, shell)
    try:
        loaded = settings or load_any_settings(request.path, checks_rules=False)
        if isinstance(loaded, ShortSettings):
            return _with_short_file(request, shell, loaded)
        search = FileSearch(request, shell, loaded)
    except SettingsError as error:
        if (request.file or request.cluster) and not request.addresses:
            raise NotLocated(str(error)) from None
        # A broken file must not hide the state of a cluster that it was not meant to choose.
        return _without_file(request, shell, f"The settings are not used: {error}")
    if reason := search.why_ignored():
        note = f"{request.path} is ignored, because {reason}. To ask the cluster in the file, add `-f {request.path}`."
        return _without_file(request, shell, note)
    try:
        return search.destination()
    except SettingsError as error:
        raise NotLocated(" ".join((f"{error}.", *search.notes))) from None


def credentials_by_cluster(request: Request, settings: Settings) -> tuple[dict[str, ApiSettings], list[str]]:
    """Return the credentials for a command that covers all clusters of *settings*, and notes.

    A cluster or an address in *request* chooses one cluster. Raises NotLocated and SettingsError.
    """
    request = replace(request, addresses=tuple(map(checked_url, request.addresses)))
    search = FileSearch(request, Shell(request.credentials), settings)
    clusters = settings.description.clusters
    is_for_one = bool(request.credentials.get("token")) and settings.description.has_separate_credentials
    if is_for_one and not request.cluster and not request.addresses:
        raise NotLocated(
            f"--token would be sent to every cluster in {request.path}; leave it out, and set NOMAD_ADDR and"
            " NOMAD_TOKEN for one cluster"
        )
    if request.cluster or request.addresses:
        clusters = (search.cluster(),)
    found = {cluster: search.credentials(cluster) for cluster in clusters}
    return found, list(dict.fromkeys(search.notes))


def credentials_at(address: str, options: Mapping[str, Any]) -> tuple[ApiSettings, list[str]]:
    """Return the credentials for the agent at *address* without any settings, and notes. Raises NotLocated.

    An empty *address* means the shell's agent. *options* are those of `taken_credentials`.
    """
    addresses = (checked_url(address),) if address else ()
    found = _without_file(Request(addresses=addresses, credentials=options), Shell(options))
    return replace(found.api, address=address or found.api.address, region="", namespace=""), list(found.notes)


def _with_short_file(request: Request, shell: Shell, short: ShortSettings) -> Destination:
    """Like `serve --notify`, take the file to be about the shell's cluster."""
    if request.cluster and not request.addresses:
        raise NotLocated(
            f"{request.path} lists no servers, so Outrider cannot tell whether NOMAD_ADDR is in cluster"
            f" {request.cluster}; leave out --cluster, or give an agent of that cluster with --address"
        )
    found = _without_file(request, shell)
    return replace(found, short_settings=short) if request.file or found.uses_shell else found


def _without_file(request: Request, shell: Shell, *notes: str) -> Destination:
    found = _at_addresses(request, shell) if request.addresses else _at_shell(request, shell)
    api = replace(found.api, region=request.region or found.api.region)
    region = api.region or Agents(replace(api, address=url) for url in found.agents).own_region()
    return replace(found, api=api, region=region, notes=(*notes, *found.notes))


def _at_shell(request: Request, shell: Shell) -> Destination:
    found = Destination(api=replace(shell.api, address=shell.address), agents={shell.address: ""})
    if request.cluster:
        raise NotLocated(
            f"Outrider cannot tell whether the agent at {found.place().public_address} is in cluster {request.cluster};"
            " give the settings with -f, or an agent of that cluster with --address"
        )
    return found


def _at_addresses(request: Request, shell: Shell) -> Destination:
    given = {url: Agents(ways_to(url, [shell.api, shell.without_variables])) for url in request.addresses}
    _refuse_two_clusters(given)
    first = request.addresses[0]
    agents = dict.fromkeys(given, "")
    found = Destination(api=replace(shell.api, address=first), agents=agents, cluster=request.cluster)
    own = shell.agent()
    if shell.points_nowhere(own):
        return found
    match = any_of(same_cluster(own, agent) for agent in given.values())
    if match is not Match.SAME:
        contact = given[first].contact
        api = without_secrets(contact.api if contact else found.api)
        api = replace(api, token=shell.without_variables.token)
        has_effect = shell.token or shell.api.http_auth or shell.api.region
        notes = shell.unused_note(match, found.place().public_address) if has_effect else []
        return replace(found, api=api, uses_shell=False, notes=tuple(notes))
    if shell.address in given or any(agent.contact for agent in given.values()):
        return found
    # A notification can name a server that has died afterwards.
    if own.contact and (request.region or same_region(own, given[first]) is Match.SAME):
        api = replace(own.contact.api, address=first, token=shell.api.token, region=shell.api.region)
        return replace(found, api=api, agents=agents | {shell.address: ""})
    return found


def _refuse_two_clusters(given: Mapping[str, Agents]) -> None:
    if len(given) == 1:
        return
    for agent in given.values():
        agent.start()
    answering = [url for url, agent in given.items() if agent.peers]
    for url in answering[1:]:
        if same_cluster(given[answering[0]], given[url]) is Match.DIFFERENT:
            one, other = (Place(address=each).public_address for each in (answering[0], url))
            raise NotLocated(f"the agents at {one} and {other} share no server; give the addresses of one cluster")

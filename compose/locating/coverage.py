"""The clusters that a command asks `outrider serve` about, each with its own token."""

from dataclasses import dataclass, field, replace

from compose.locating.fingerprint import Fingerprint, fingerprint_of
from compose.locating.identity import Agents
from compose.locating.in_file import FileSearch
from compose.locating.request import NotLocated, Request
from compose.locating.shell import Shell
from compose.settings.file import Settings
from telemetry.apis.nomad_api import ApiSettings


@dataclass(frozen=True, slots=True, kw_only=True)
class Covered:
    """What to ask about one cluster. An empty *cluster* or *region* means all of them."""

    cluster: str
    region: str
    api: ApiSettings
    has_personal_token: bool
    """Whether the token comes from the shell or an option, and not from the settings."""
    listed_regions: tuple[str, ...] = ()
    """The regions that the answer must have."""
    uses_shell: bool = True
    """Whether the shell's variables belong to this cluster."""
    fingerprint: Fingerprint = field(default_factory=Fingerprint)
    """Identifies the servers that the token belongs to."""
    agents: tuple[Agents, ...] = ()
    """The agents of each region. They are asked only on demand."""


def covered_by_shell(request: Request) -> Covered:
    """Return what *request* covers without any settings. Raises NotLocated."""
    shell = Shell(request.credentials)
    agent = shell.agent()
    found = Covered(
        cluster=request.cluster,
        region=request.region or shell.api.region,
        api=shell.api,
        has_personal_token=bool(shell.api.token),
        agents=(agent,),
    )
    is_token_for_named_cluster = request.cluster and request.credentials.get("token")
    if is_token_for_named_cluster:
        return replace(found, agents=())
    if not shell.api.token:
        return found
    return replace(found, fingerprint=fingerprint_of([agent, *agent.forwarded().values()]))


def covered_by_file(request: Request, settings: Settings, *, has_named_url: bool) -> tuple[list[Covered], list[str]]:
    """Return the clusters of *settings* that *request* covers, and notes. Raises NotLocated.

    *has_named_url* says that the person has given the address of `outrider serve`.
    """
    shell = Shell(request.credentials)
    search = FileSearch(request, shell, settings)
    clusters = _clusters(request, search)
    personal = [cluster for cluster in clusters if search.personal(cluster).token]
    if len(personal) > 1:
        raise NotLocated(
            f"your token would be sent to several clusters of {request.path}; add --cluster, or set NOMAD_ADDR and"
            " NOMAD_TOKEN for one cluster"
        )
    found = []
    for cluster in clusters:
        regions = search.listing.regions_of(cluster)
        region = request.region
        if not region and len(clusters) == 1 and search.personal(cluster).region in regions:
            region = search.personal(cluster).region
        # Without NOMAD_ADDR, nothing ties OUTRIDER_HISTORY to the cluster of a named file.
        is_overruled = request.file is not None and settings.serve is not None and not shell.has_address
        covered = Covered(
            cluster=cluster,
            region=region,
            api=search.with_token(cluster),
            has_personal_token=cluster in personal,
            listed_regions=(region,) if region else tuple(regions),
            uses_shell=search.uses_shell(cluster) and not is_overruled,
            agents=tuple(listed.servers for listed in regions.values()),
        )
        if not covered.has_personal_token or not (request.file or has_named_url):
            covered = _with_file_token(covered, request, search)
        if covered.api.token:
            for listed in regions.values():
                listed.servers.start()
        found.append(covered)
    return [_with_fingerprint(covered, search) for covered in found], list(dict.fromkeys(search.notes))


def _clusters(request: Request, search: FileSearch) -> list[str]:
    regions = search.listing.regions
    if request.cluster:
        regions = list(search.listing.regions_of(search.cluster()).values())
    clusters = [region.cluster for region in regions if request.region in {"", region.name}]
    if not clusters:
        choices = ", ".join(map(str, regions))
        raise NotLocated(f"region {request.region!r} is not among {choices} in {request.path}; choose one of them")
    return list(dict.fromkeys(clusters))


def _with_file_token(covered: Covered, request: Request, search: FileSearch) -> Covered:
    """Return *covered* with the token of the settings, if they have one."""
    listed = next(iter(search.listing.regions_of(covered.cluster).values()))
    token = listed.token(search.notes.append)
    if not token:
        return covered
    if covered.has_personal_token:
        search.notes.append(f"This answer uses the token of the settings. To use yours, add `-f {request.path}`.")
    # The scheme of the address decides whether the token may travel unencrypted.
    address = next(iter(listed.urls(covered.api)), covered.api.address)
    return replace(covered, api=replace(covered.api, address=address, token=token), has_personal_token=False)


def _with_fingerprint(covered: Covered, search: FileSearch) -> Covered:
    """Another `outrider serve` can watch a different cluster with the same name."""
    if not covered.api.token:
        return covered
    regions = search.listing.regions_of(covered.cluster)
    return replace(covered, fingerprint=fingerprint_of(regions[name].servers for name in covered.listed_regions))

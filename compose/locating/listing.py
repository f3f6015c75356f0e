"""The regions of outrider.yaml: their credentials, and which of them an agent belongs to."""

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from compose.api_access import named, with_access
from compose.locating.identity import Agents, Match, any_of, same_cluster, same_region, spelling
from compose.locating.request import NotLocated
from compose.locating.shell import Shell, without_secrets
from compose.settings.file import Settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings
from telemetry.apis.tokens import TokenError, read_token, shown_path
from telemetry.scrape.description import Region


@dataclass(frozen=True, slots=True)
class Home:
    """Where an agent belongs. *region* is empty if the file lists its cluster, but not its region."""

    cluster: str
    region: str


class ListedRegion:
    """One region of the file."""

    def __init__(self, settings: Settings, region: Region, file: Path, shell: Shell) -> None:
        self.cluster = settings.description.cluster_of(region)
        self.name = region.name
        self.spellings = {agent.address.lower() for agent in (*region.servers, *region.clients)}
        self._region = region
        self._file = file
        self._access = settings.description.access_of(region)
        self._token_file = settings.token_file_of(region)
        self._ids = frozenset(server.raft_id for server in region.servers if server.raft_id)
        self.servers = Agents(self._ways(shell), self._ids)

    def __str__(self) -> str:
        return f"{self.cluster}/{self.name}"

    def token(self, note: Callable[[str], object], *, writes: bool = False) -> str:
        """Return the token of the settings. Its file may be on another machine, so a failure only goes to *note*."""
        problems = []
        read_only = "" if writes else self._token_file
        for path in dict.fromkeys(filter(None, (read_only, self._access.token_file))):
            try:
                return read_token(Path(path))
            except TokenError as error:
                problems.append(str(error))
            except OSError as error:
                problems.append(f"{shown_path(path)}: {error.strerror}")
        if problems:
            note(
                f"The token_file of cluster {self.cluster} is not used ({problems[0]}). Set NOMAD_ADDR and NOMAD_TOKEN"
                " for that cluster instead."
            )
        return ""

    def with_tls_files(self, api: ApiSettings) -> ApiSettings:
        """Return *api* with the TLS files that it lacks. Raises SettingsError if they cannot be read here."""
        return with_access(api, replace(self._access, token_file="", token_header=""), self._file)

    def for_servers(self, api: ApiSettings) -> ApiSettings:
        """Return *api* with the TLS files and the TLS name for the servers. Raises SettingsError."""
        return named(self.with_tls_files(api), self._access.server_name_of("server", self.name))

    def urls(self, api: ApiSettings) -> dict[str, str]:
        """Return the URL and the name of each server."""
        scheme = "https" if self._access.is_https or api.chooses_tls else "http"
        return {f"{scheme}://{server.address}": server.name for server in self._region.servers}

    def tls_choices(self) -> Iterator[ApiSettings]:
        """Yield the TLS settings with which a server or a client of this region may answer."""
        for api in self.servers.ways:
            yield api
            yield named(api, self._access.server_name_of("client", self.name))

    def strangers(self, api: ApiSettings, urls: Iterable[str]) -> list[str]:
        """Return the *urls* at which another cluster answers. Raises NotLocated if only other clusters answer."""
        if not self._ids:
            return []
        agents = {url: Agents([replace(api, address=url)]) for url in urls}
        with ThreadPoolExecutor(len(agents) or 1, thread_name_prefix="locate") as threads:
            ids = dict(zip(agents, threads.map(lambda agent: agent.ids, agents.values()), strict=True))
        confirmed = [agents[url] for url in agents if ids[url] & self._ids]
        if confirmed:
            matches = {url: any_of(same_region(agents[url], other) for other in confirmed) for url in agents}
            return [url for url in agents if matches[url] is Match.DIFFERENT]
        for url, agent in agents.items():
            # A server without peers is new, and has not joined any cluster yet.
            if ids[url] and agent.peers:
                raise NotLocated(
                    f"{url} is not in {self}: none of its servers has an `id` that {self._file} lists. Check your VPN"
                    " or tunnel. If you have replaced all servers, run `outrider configure --replace`, or remove each `id`"
                )
        return []

    def _ways(self, shell: Shell) -> Iterator[ApiSettings]:
        """The file's TLS paths may exist only on the machine of Prometheus, so also try those of the shell."""
        token = self.token(lambda _: None)
        for given in (shell.without_variables, shell.api):
            with suppress(SettingsError):
                api = self.for_servers(without_secrets(given))
                yield from (replace(api, address=url, token=token) for url in self.urls(api))


class Listing:
    """All regions of the file."""

    def __init__(self, settings: Settings, file: Path, shell: Shell) -> None:
        self.regions = [ListedRegion(settings, region, file, shell) for region in settings.description.regions]
        self.clusters = settings.description.clusters
        self.tls_choices = [api for region in self.regions for api in region.tls_choices()]

    def regions_of(self, cluster: str) -> dict[str, ListedRegion]:
        """Return the regions of *cluster* by name."""
        return {region.name: region for region in self.regions if region.cluster == cluster}

    def home_of(self, agent: Agents) -> Home | None:
        """Return where *agent* belongs; None unless it is in exactly one of the clusters."""
        address = spelling(agent.ways[0].address)
        homes = [Home(region.cluster, region.name) for region in self.regions if address in region.spellings]
        if not homes:
            for region in self.regions:
                region.servers.start()
            same = (region for region in self.regions if same_region(agent, region.servers) is Match.SAME)
            homes = [Home(region.cluster, region.name) for region in same]
        if not homes:
            homes = [Home(cluster, "") for cluster in self.clusters if self.match(agent, cluster) is Match.SAME]
        return homes[0] if len({home.cluster for home in homes}) == 1 else None

    def match(self, agent: Agents, cluster: str) -> Match:
        """Return whether *agent* is in *cluster*."""
        return any_of(same_cluster(agent, region.servers) for region in self.regions_of(cluster).values())

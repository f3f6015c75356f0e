"""Locates a request among the clusters of outrider.yaml: first the cluster, then the region, then the connection."""

from dataclasses import replace

from compose.locating.identity import Agents, Match
from compose.locating.listing import Home, ListedRegion, Listing
from compose.locating.request import Destination, NotLocated, Request
from compose.locating.shell import Shell, ways_to
from compose.settings.file import Settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.commands import Place


class FileSearch:
    """One request, the shell, and the settings. *notes* collects what the person should know about the choice."""

    def __init__(self, request: Request, shell: Shell, settings: Settings) -> None:
        self.notes: list[str] = []
        self._request = request
        self._shell = shell
        self._settings = settings
        self._listing = Listing(settings, request.path, shell)
        self._given = {url: self._agent_at(url) for url in request.addresses}
        self._shell_agent = shell.agent(self._listing.tls_choices)
        self._homes = {url: self._listing.home_of(agent) for url, agent in self._given.items()}
        self._shell_home = None
        if not shell.points_nowhere(self._shell_agent):
            self._shell_home = self._listing.home_of(self._shell_agent)

    def why_ignored(self) -> str:
        """Return why a file that only happens to be in the directory does not apply; empty if it does."""
        request, shell = self._request, self._shell
        if request.file is not None:
            return ""
        homes = self._homes
        if not homes and not request.cluster and (shell.has_address or shell.api.token):
            homes = {shell.address: self._shell_home}
        if not homes or any(home and home.region for home in homes.values()):
            return ""
        address = Place(address=next(iter(homes))).public_address
        return f"it does not list the servers of the Nomad agent at {address}"

    def cluster(self) -> str:
        """Return the cluster that the request means. Raises NotLocated."""
        request, clusters = self._request, self._listing.clusters
        if request.cluster and request.cluster not in clusters:
            raise NotLocated(
                f"{request.path} has no cluster {request.cluster!r}; choose {' or '.join(clusters)}, or give another"
                " file with -f"
            )
        of_addresses = [home.cluster for home in self._homes.values() if home]
        cluster = request.cluster or (of_addresses[0] if of_addresses else self._unnamed_cluster())
        for url in self._given:
            self._confirm(url, cluster)
        return cluster

    def credentials(self, cluster: str) -> ApiSettings:
        """Return the token and the TLS files for all agents of *cluster*. Raises SettingsError."""
        region = next(iter(self._listing.regions_of(cluster).values()))
        return region.with_tls_files(self.with_token(cluster))

    def with_token(self, cluster: str) -> ApiSettings:
        """Return the person's settings for *cluster*, with the file's token if they have none."""
        api = self.personal(cluster)
        region = next(iter(self._listing.regions_of(cluster).values()))
        token = api.token or self._file_token(region)
        if not token:
            self._note_unused_shell(cluster)
        return replace(api, token=token, region="")

    @property
    def listing(self) -> Listing:
        """The regions of the file."""
        return self._listing

    def uses_shell(self, cluster: str) -> bool:
        """Return whether the shell's variables may be used for *cluster*."""
        return self._shell_match(cluster) is Match.SAME

    def destination(self) -> Destination:
        """Return the region that the request means, and how to ask it. Raises NotLocated and SettingsError."""
        cluster = self.cluster()
        regions = self._listing.regions_of(cluster)
        name = self._region(cluster)
        # The servers of any region forward the requests for a region that the file does not list.
        listed = regions.get(name) or regions.get(self._home_region(cluster)) or next(iter(regions.values()))
        self._note_unused_shell(cluster)
        api, trusts_file = self._token_for(listed)
        api, agents = self._connection(listed, api, trusts_file=trusts_file)
        if name == listed.name:
            name = self._real_name(listed) if trusts_file else name
            for url in listed.strangers(replace(api, region=name), agents):
                del agents[url]
                self.notes.append(f"The agent at {url} is left out, because its servers are not those of {listed}.")
        else:
            agents = dict.fromkeys(agents, "")
        return Destination(
            api=replace(api, address=next(iter(agents)), region=name),
            agents=agents,
            cluster=cluster,
            region=name,
            settings=self._settings,
            uses_shell=self.uses_shell(cluster),
            trusts_file=trusts_file,
            notes=tuple(dict.fromkeys(self.notes)),
        )

    def _agent_at(self, url: str) -> Agents:
        """Return the agent of --address, with the credentials that the person has given for that very address."""
        shell = self._shell
        own = shell.api if url == shell.address else shell.without_variables
        ways = ways_to(url, [shell.api, *self._listing.tls_choices])
        return Agents(replace(way, token=own.token, http_auth=own.http_auth) for way in ways)

    def _confirm(self, url: str, cluster: str) -> None:
        """Raise NotLocated unless the given *url* is in *cluster*. A file without servers must take the person's word."""
        match = self._match(self._given[url], self._homes[url], cluster)
        has_servers = any(region.spellings for region in self._listing.regions_of(cluster).values())
        if match is Match.SAME or (match is Match.UNKNOWN and not has_servers):
            return
        agent = f"the agent at {Place(address=url).public_address}"
        there = f"cluster {cluster} of {self._request.path}"
        if home := self._homes[url]:
            raise NotLocated(f"{agent} is not in {there}, but in {home.cluster}; correct --address or --cluster")
        if match is Match.DIFFERENT:
            problem = f"{agent} is not in {there}"
        elif self._given[url].contact is None:
            problem = f"{agent} does not answer, and is not listed in {there}"
        else:
            problem = f"Outrider cannot tell whether {agent} is in {there}"
        raise NotLocated(f"{problem}; give either the address or the file")

    def _unnamed_cluster(self) -> str:
        listing = self._listing
        with_region = [region.cluster for region in listing.regions if region.name == self._request.region]
        candidates = with_region or listing.clusters
        if len(candidates) == 1:
            return candidates[0]
        if self._shell_home and self._shell_home.cluster in candidates and not self._given:
            return self._shell_home.cluster
        choices = " or ".join(f"--cluster {name}" for name in candidates)
        raise NotLocated(f"{self._request.path} has several clusters; add {choices}")

    def _region(self, cluster: str) -> str:
        request, regions = self._request, self._listing.regions_of(cluster)
        if request.region:
            return request.region
        of_shell = "" if request.writes else self.personal(cluster).region
        if of_shell and (of_shell in regions or request.file is None):
            return of_shell
        if of_shell:
            self.notes.append(f"NOMAD_REGION is not used, because {request.path} does not list region {of_shell}.")
        if of_agent := self._home_region(cluster):
            return of_agent
        if len(regions) == 1 or request.writes:
            return next(iter(regions))
        choices = " or ".join(f"--region {name}" for name in regions)
        raise NotLocated(f"cluster {cluster} in {request.path} has several regions; add {choices}")

    def _home_region(self, cluster: str) -> str:
        """Return the region of the agent that the person has named in *cluster*; empty if there is none."""
        homes = (*self._homes.values(), self._shell_home)
        return next((home.region for home in homes if home and home.cluster == cluster), "")

    def _real_name(self, listed: ListedRegion) -> str:
        """Return Nomad's name of the region. In a file, the name is only a label."""
        if listed.name in listed.servers.regions:
            return listed.name
        name = listed.servers.own_region() or listed.name
        if name != listed.name:
            self.notes.append(f"{self._request.path} calls this region {listed.name}, but Nomad calls it {name}.")
        return name

    def _match(self, agent: Agents, home: Home | None, cluster: str) -> Match:
        if home is not None:
            return Match.SAME if home.cluster == cluster else Match.DIFFERENT
        # An agent without a home may match several clusters.
        return Match.DIFFERENT if self._listing.match(agent, cluster) is Match.DIFFERENT else Match.UNKNOWN

    def _shell_match(self, cluster: str) -> Match:
        """Return whether the shell's variables belong to *cluster*."""
        if self._shell.address in self._given:
            return Match.SAME
        if self._shell.points_nowhere(self._shell_agent):
            return Match.UNKNOWN if self._settings.description.has_separate_credentials else Match.SAME
        return self._match(self._shell_agent, self._shell_home, cluster)

    def personal(self, cluster: str) -> ApiSettings:
        """Return the person's options, with the shell's variables if they belong to *cluster*."""
        return self._shell.api if self.uses_shell(cluster) else self._shell.without_variables

    def _note_unused_shell(self, cluster: str) -> None:
        if (match := self._shell_match(cluster)) is not Match.SAME:
            self.notes += self._shell.unused_note(match, f"cluster {cluster}")

    def _file_token(self, listed: ListedRegion) -> str:
        return listed.token(self.notes.append, writes=self._request.writes)

    def _named_agents(self, listed: ListedRegion) -> tuple[dict[str, Agents], dict[str, Agents]]:
        """Return the agents that the person has named: those in the region, and those elsewhere in its cluster."""
        agents, homes = dict(self._given), dict(self._homes)
        if self._shell_home and self._shell_home.cluster == listed.cluster:
            agents.setdefault(self._shell.address, self._shell_agent)
            homes[self._shell.address] = self._shell_home
        here = Home(listed.cluster, listed.name)
        inside = {url: agent for url, agent in agents.items() if homes[url] in {None, here}}
        elsewhere = {url: agent for url, agent in agents.items() if url not in inside}
        return inside, elsewhere

    def _token_for(self, listed: ListedRegion) -> tuple[ApiSettings, bool]:
        """Return the settings with a token, and whether that token may go to the addresses in the file.

        A file that only happens to be in the directory must not decide where a person's token goes.
        """
        api = self.personal(listed.cluster)
        if not api.token:
            return replace(api, token=self._file_token(listed)), True
        if self._request.file is not None:
            return api, True
        inside, _ = self._named_agents(listed)
        if not any(agent.contact for agent in inside.values()) and (token := self._file_token(listed)):
            self.notes.append(
                f"The command used the token of the settings. To use yours, add `-f {self._request.path}`."
            )
            return replace(api, token=token), True
        return api, False

    def _connection(
        self, listed: ListedRegion, api: ApiSettings, *, trusts_file: bool
    ) -> tuple[ApiSettings, dict[str, str]]:
        """Return the settings with TLS, and the agents to ask. Another region forwards only as a last resort."""
        inside, elsewhere = self._named_agents(listed)
        servers: dict[str, str] = {}
        try:
            direct = listed.for_servers(api)
            servers = listed.urls(direct) if trusts_file else {}
        except SettingsError as error:
            if not inside and not elsewhere:
                raise
            direct = api
            self.notes.append(f"The listed servers are not asked: {error}.")
        if not servers or listed.servers.contact is None:
            for url, agent in (inside | elsewhere).items():
                if agent.contact:
                    working = replace(agent.contact.api, token=api.token, http_auth=api.http_auth)
                    return working, dict.fromkeys((url, *inside), "") | servers
        # The listed servers are surer than an agent that only the shell names.
        first = [url for url in inside if url in self._given or url in servers or not servers]
        agents = (dict.fromkeys(first, "") | servers) or dict.fromkeys(elsewhere, "")
        if agents:
            return direct, agents
        if trusts_file:
            raise NotLocated(f"{self._request.path} lists no server of {listed}; give an agent with --address")
        raise NotLocated(
            f"add `-f {self._request.path}`. With `-f`, Outrider sends your token to the servers of {listed}"
        )

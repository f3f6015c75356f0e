"""The ports, files and commands of one stack. Pure: it starts nothing and writes nothing."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from alert_rules.output.yaml_files import to_yaml
from compose.install.builder.generate import artefacts
from compose.lab.local.config import outrider_yaml
from compose.lab.local.settings import LOOPBACK, LocalRole, LocalSettings
from compose.settings.file import Settings, parse_settings
from telemetry.scrape.duration import format_duration
from tests.drill.stacks.table import Scrapers, Stack

PORTS = 40
"""Ports per stack: four programs, plus a scraper and a relay for each host of the largest cluster."""
STORAGE, VMALERT, ALERTMANAGER, RECEIVER = "storage", "vmalert", "alertmanager", "receiver"
MONITORING = "monitoring"
"""The host that scrapes every target without a dedicated scraper."""
LOADED_RULES = "loaded-rules"
"""The folder from which rules are loaded. It is missing until series arrive."""
_FIXED_PORTS = 4
_DISCOVERY = "http_sd_configs"
_VMAGENT_DISCOVERY = ("-promscrape.config.strictParse=false", "-promscrape.httpSDCheckInterval=15s")

Command = tuple[str, ...]
Document = dict[str, Any]


def scraper_of(host: str) -> str:
    """Return the name of the process that scrapes on *host*."""
    return f"scraper-{host}"


@dataclass(frozen=True, slots=True)
class Layout:
    """A *stack* that watches *cluster*, on `PORTS` ports from *first_port* on."""

    stack: Stack
    cluster: LocalSettings
    first_port: int

    @property
    def folder(self) -> Path:
        """The folder of its files, data and logs."""
        return self.cluster.directory.absolute() / "stacks" / self.stack.name

    @property
    def record(self) -> Path:
        """The file in which its receiver records the notifications."""
        return self.folder / "notifications.jsonl"

    @property
    def hosts(self) -> tuple[str, ...]:
        """The hosts that have a scraper."""
        agents = (agent.name for agent in self.cluster.listed_agents if self.stack.scrapers is Scrapers.PER_HOST)
        return () if self.stack.scrapers is Scrapers.NONE else (MONITORING, *agents)

    @property
    def ruler(self) -> str:
        """The process that evaluates the rules."""
        return VMALERT if self.stack.is_victoria else STORAGE

    @property
    def first_relay_port(self) -> int:
        """The scrapers write through relays, which listen from this port on, in the order of `hosts`."""
        return self.first_port + _FIXED_PORTS + len(self.hosts)

    def port(self, process: str) -> int:
        """Return the port of a process."""
        names = (STORAGE, VMALERT, ALERTMANAGER, RECEIVER, *map(scraper_of, self.hosts))
        return self.first_port + names.index(process)

    def url(self, process: str) -> str:
        """Return the URL of a process."""
        return f"http://{self.address(process)}"

    def outrider_yaml(self) -> str:
        """Return the settings that an operator of this stack would write."""
        own = replace(
            self.cluster,
            prometheus_port=self.port(STORAGE),
            alertmanager_port=self.port(ALERTMANAGER),
            receiver_port=self.port(RECEIVER),
            more_settings={**self.cluster.more_settings, **self.stack.settings},
        )
        return outrider_yaml(own)

    def settings(self) -> Settings:
        """Return those settings as Outrider reads them."""
        return parse_settings(self.outrider_yaml(), str(self.folder / "outrider.yaml"))

    def files(self) -> dict[str, str]:
        """Return what `outrider build` writes, and the configuration of the storage and of each scraper."""
        built = artefacts(self.settings())
        whole = yaml.safe_load(built["prometheus.yml"])
        central = whole | {"rule_files": [f"{LOADED_RULES}/*.yml"]}
        if self.hosts:
            central["scrape_configs"] = []
        if self.stack.delay_seconds:
            central["global"] = whole["global"] | {"rule_query_offset": format_duration(self.stack.delay_seconds)}
        documents = {STORAGE: central} | {scraper_of(host): self._scraping(whole, host) for host in self.hosts}
        own = {f"{name}.yml": to_yaml(document) for name, document in documents.items()}
        return built | own | {"outrider.yaml": self.outrider_yaml()}

    def commands(self, find: Callable[[str], Path]) -> dict[str, Command]:
        """Return the command of each process. *find* returns the path of a program."""
        common = {
            RECEIVER: (
                *self.cluster.agent_command,
                "receiver",
                f"--listen={self.address(RECEIVER)}",
                f"--record={self.record}",
            ),
            ALERTMANAGER: (
                str(find("alertmanager")),
                f"--config.file={self.folder}/alertmanager.yml",
                f"--storage.path={self._data(ALERTMANAGER)}",
                f"--web.listen-address={self.address(ALERTMANAGER)}",
                f"--web.external-url={self.url(ALERTMANAGER)}/",
                "--cluster.listen-address=",
            ),
        }
        own = self._victoria(find) if self.stack.is_victoria else self._prometheus(str(find("prometheus")))
        launcher = self.cluster.launchers.get(LocalRole.PROMETHEUS.value, ())
        return common | {name: (*launcher, *command) for name, command in own.items()}

    def _prometheus(self, program: str) -> dict[str, Command]:
        def command(name: str, *flags: str) -> Command:
            config = f"--config.file={self.folder}/{name}.yml"
            return (program, config, f"--web.listen-address={self.address(name)}", *flags)

        receives = ["--web.enable-remote-write-receiver"] if self.hosts else []
        return {STORAGE: command(STORAGE, f"--storage.tsdb.path={self._data(STORAGE)}", *receives)} | {
            name: command(name, "--agent", f"--storage.agent.path={self._data(name)}")
            for name in map(scraper_of, self.hosts)
        }

    def _victoria(self, find: Callable[[str], Path]) -> dict[str, Command]:
        """Return the VictoriaMetrics commands.

        They set addresses, paths and the stack's flags, and keep other defaults.
        """
        scraper, storage = scraper_of(MONITORING), self.url(STORAGE)
        flags = {
            STORAGE: (
                find("victoria-metrics"),
                f"-storageDataPath={self._data(STORAGE)}",
                f"-vmalert.proxyURL={self.url(VMALERT)}",
            ),
            scraper: (
                find("vmagent"),
                f"-promscrape.config={self.folder}/{scraper}.yml",
                # vmagent refuses `refresh_interval` in the configuration, and has a flag for it.
                *(_VMAGENT_DISCOVERY if self.cluster.discovers_clients else ()),
                f"-remoteWrite.url={self._write_url(MONITORING)}",
                f"-remoteWrite.tmpDataPath={self._data(scraper)}",
            ),
            VMALERT: (
                find("vmalert"),
                f"-rule={self.folder}/{LOADED_RULES}/*.yml",
                *(f"-{name}.url={storage}" for name in ("datasource", "remoteWrite", "remoteRead")),
                f"-notifier.url={self.url(ALERTMANAGER)}",
                f"-external.url={self.url(VMALERT)}",
                *self.stack.vmalert_flags,
            ),
        }
        return {name: (*map(str, words), f"-httpListenAddr={self.address(name)}") for name, words in flags.items()}

    def _scraping(self, whole: Mapping[str, Any], host: str) -> Document:
        """Return the configuration of the scraper on *host*."""
        intervals = {key: value for key, value in whole["global"].items() if key != "evaluation_interval"}
        document = {"global": intervals, "scrape_configs": self._jobs_on(whole["scrape_configs"], host)}
        return document if self.stack.is_victoria else document | {"remote_write": [{"url": self._write_url(host)}]}

    def _jobs_on(self, jobs: Iterable[Document], host: str) -> list[Document]:
        def host_of(target: Document) -> str:
            name: str = target.get("labels", {}).get("instance", "")
            return name if name in self.hosts else MONITORING

        parts = ((job, [each for each in job.get("static_configs", ()) if host_of(each) == host]) for job in jobs)
        own = [job | {"static_configs": targets} for job, targets in parts]
        if host != MONITORING:
            own = [{key: value for key, value in job.items() if key != _DISCOVERY} for job in own]
        return [job for job in own if job["static_configs"] or _DISCOVERY in job]

    def _write_url(self, host: str) -> str:
        return f"http://{LOOPBACK}:{self.first_relay_port + self.hosts.index(host)}/api/v1/write"

    def address(self, process: str) -> str:
        """Return the host and port of a process."""
        return f"{LOOPBACK}:{self.port(process)}"

    def _data(self, process: str) -> Path:
        return self.folder / "data" / process

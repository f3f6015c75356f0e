"""Writes what a local cluster's processes read: the agents' files, outrider.yaml, and everything built from it.

Also remembers, in cluster.json, the options a cluster was started with, for the commands that come later.
"""

from dataclasses import fields, replace
from pathlib import Path
from typing import Any

import msgspec
import yaml

from compose.install.builder.generate import artefacts
from compose.lab.local.receiver import RUNBOOKS_PATH
from compose.lab.local.settings import LOOPBACK, LocalAgent, LocalRole, LocalSettings, client_config, server_config
from compose.settings.file import NO_PAGE, parse_settings
from telemetry.scrape.duration import format_duration
from telemetry.shared.demo import Demo
from telemetry.shared.whole_files import File, write_files

_NOT_REMEMBERED = {
    "directory",
    "tools",
    "rpc_routes",
    "scrape_routes",
    "launchers",
    "zones",
    "labels_zones",
    "acl_token",
    "exporter_token_file",
    "second_exporter_port",
    "notify_options",
    "discovers_clients",
    "receivers",
    "more_settings",
    "has_watchers",
    "client_collection_seconds",
    "agent_command",
    "nomad",
    "has_test_job",
    "is_demo",
    "vault_url",
    "docker_socket",
    "consul_address",
}
"""Settings that control how a command drives the cluster. They are not saved: each command supplies them."""


def remember(settings: LocalSettings) -> None:
    """Save the cluster's options in its folder."""
    text = msgspec.json.format(msgspec.json.encode(options_of(settings)))
    write_files([File(settings.directory / "cluster.json", text + b"\n")])


def recall(directory: Path) -> LocalSettings:
    """Return the settings of the cluster in *directory*; the default ones where none was ever started."""
    try:
        options = msgspec.json.decode((directory / "cluster.json").read_bytes(), type=dict[str, Any])
        return LocalSettings(directory=directory, **options)
    except FileNotFoundError, msgspec.MsgspecError, TypeError, ValueError:
        return LocalSettings(directory=directory)


def options_of(settings: LocalSettings) -> dict[str, Any]:
    """Return the options that must match for two commands to mean the same cluster."""
    names = [each.name for each in fields(settings) if each.name not in _NOT_REMEMBERED]
    return {name: getattr(settings, name) for name in names}


def write_configuration(settings: LocalSettings) -> list[Path]:
    """Write agents/*.hcl, outrider.yaml and config/* below the cluster's folder and return their paths.

    The rules are the shipped ones; only scrape, evaluation and group times may differ.
    """
    folder = settings.directory
    files = [
        File(
            folder / "agents" / f"{agent.name}.hcl",
            server_config(settings, agent) if agent.role is LocalRole.SERVER else client_config(settings, agent),
            mode=0o600 if settings.acl_token else 0o666,
        )
        for agent in settings.agents
    ]
    description, text = folder / "outrider.yaml", outrider_yaml(settings)
    built = artefacts(parse_settings(text, str(description)))
    files += [File(description, text), *(File(folder / "config" / name, each) for name, each in built.items())]
    if settings.serve_file != description:
        files.append(File(settings.serve_file, outrider_yaml(replace(settings, scrape_routes={}))))
    write_files(files)
    return [file.path for file in files]


def outrider_yaml(settings: LocalSettings) -> str:
    """Return the settings of everything that watches the cluster; every notification goes to the local receiver."""
    document = {
        "cluster": settings.cluster,
        **({"demo": Demo.PROCESSES.value} if settings.is_demo else {}),
        **_regions(settings),
        **_scrape(settings),
        **_serve(settings),
        "prometheus": f"{LOOPBACK}:{settings.prometheus_port}",
        "alertmanager": f"{LOOPBACK}:{settings.alertmanager_port}",
        "scrape_interval": format_duration(settings.scrape_interval_seconds),
        "evaluation_interval": format_duration(settings.evaluation_interval_seconds),
        "drop_unused_metrics": True,
        "group_wait": format_duration(settings.group_wait_seconds),
        "group_interval": format_duration(settings.group_interval_seconds),
        # No Grafana runs here: the link of an alert leads to Prometheus' own page.
        "links": {
            **(
                {}
                if settings.exporter_port
                else {"runbooks": f"http://{LOOPBACK}:{settings.receiver_port}{RUNBOOKS_PATH}"}
            ),
            # Link to the home page, because the paths of Prometheus's other pages depend on the package.
            "dashboard": f"http://{LOOPBACK}:{settings.prometheus_port}/",
            # The demo downloads Debian's package.
            **({"alertmanager": NO_PAGE} if settings.is_demo else {}),
        },
        "receivers": [
            {"name": "screen", "webhook": {"url": f"http://{LOOPBACK}:{settings.receiver_port}/"}, "watchdog": True},
            *(dict(receiver) for receiver in settings.receivers),
        ],
        **settings.more_settings,
    }
    head = "# Written by `outrider up`; changes are lost at its next start.\n"
    return head + yaml.safe_dump(document, sort_keys=False)


def _regions(settings: LocalSettings) -> dict[str, Any]:
    """Return the one region at the top level, or both under `regions`."""
    near: dict[str, Any] = {
        "servers": [_target(settings, agent) for agent in settings.server_agents],
        "clients": [_target(settings, agent) for agent in settings.client_agents if agent in settings.listed_agents],
        "expected_servers": settings.servers,
    }
    if not settings.far_servers:
        return {"region": settings.region, **near}
    far = {
        "servers": [_target(settings, agent) for agent in settings.servers_of(settings.far_region)],
        "expected_servers": settings.far_servers,
    }
    return {"regions": [{"name": settings.region, **near}, {"name": settings.far_region, **far}]}


def _serve(settings: LocalSettings) -> dict[str, Any]:
    """Return the `serve` section, named after its process; empty if `outrider serve` does not run."""
    if settings.exporter_port is None:
        return {}
    addresses = [f"{LOOPBACK}:{port}" for port in settings.exporters.values()]
    serve: dict[str, Any] = {"name": LocalRole.EXPORTER.value, "address": addresses if addresses[1:] else addresses[0]}
    serve["signed_links"] = True
    if settings.has_test_job:
        serve["test_job"] = {"namespace": "default", "driver": "raw_exec", "datacenters": list(settings.zones)}
    keys: dict[str, Any] = {"serve": serve}
    if settings.discovers_clients:
        keys["discovery"] = "http"
    return keys


def _scrape(settings: LocalSettings) -> dict[str, Any]:
    """Return the TLS scrape settings; empty without TLS. The certificates are also valid for 127.0.0.1."""
    files = settings.tls_files
    if files is None:
        return {}
    pair = {"cert_file": str(files.certificate(files.command_line)), "key_file": str(files.key(files.command_line))}
    return {"scrape": {"scheme": "https", "ca_file": str(files.authority), **pair}}


def _target(settings: LocalSettings, agent: LocalAgent) -> dict[str, str]:
    zone = {"datacenter": agent.datacenter} if settings.labels_zones else {}
    return {"name": agent.name, "address": f"{LOOPBACK}:{settings.scrape_routes.get(agent.name, agent.http)}", **zone}

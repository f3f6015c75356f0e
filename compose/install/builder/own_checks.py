"""Fallback checks of the generated files, for machines without promtool or amtool.

They cover less than those tools: only errors that settings can cause, such as a bad address, pattern or selector.
"""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from alert_rules.queries.parsing import check_syntax
from compose.settings.yaml_loader import YamlError, load_values
from telemetry.scrape.duration import parse_duration
from telemetry.shared.address import is_host_port
from telemetry.shared.go_patterns import InvalidPattern, go_pattern

_LABEL = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]*\Z")


def faults_in(path: Path) -> Iterator[str]:
    """Yield a sentence for each fault in *path*: a prometheus.yml, a file of rules or an alertmanager.yml."""
    try:
        document = load_values(path.read_text(encoding="utf-8"))
    except YamlError as error:
        yield str(error)
        return
    if "groups" in document:
        yield from _of_rules(document)
    elif "receivers" in document:
        yield from _of_alertmanager(document)
    else:
        yield from _of_prometheus(document)


def _of_prometheus(document: dict[str, Any]) -> Iterator[str]:
    jobs = document["scrape_configs"]
    yield from _twice("job", [job["job_name"] for job in jobs])
    times = document["global"]
    if parse_duration(times["scrape_timeout"]) > parse_duration(times["scrape_interval"]):
        yield f"scrape_timeout {times['scrape_timeout']} is longer than scrape_interval {times['scrape_interval']}"
    for where, config in (
        *((f"job {job['job_name']}", job) for job in jobs),
        *(("alertmanagers", each) for each in document["alerting"]["alertmanagers"]),
    ):
        for group in config.get("static_configs", []):
            yield from (
                f"{where}: the target {each!r} is not host:port" for each in group["targets"] if not is_host_port(each)
            )
            yield from (
                f"{where}: {name!r} is not a valid label name"
                for name in group.get("labels", {})
                if not _LABEL.match(name)
            )
        for rule in (*config.get("relabel_configs", []), *config.get("metric_relabel_configs", [])):
            yield from (f"{where}: {problem}" for problem in _pattern(rule.get("regex", "")))


def _of_rules(document: dict[str, Any]) -> Iterator[str]:
    for group in document["groups"]:
        for rule in group["rules"]:
            try:
                check_syntax(rule["expr"])
            except ValueError as error:
                yield f"rule {rule.get('alert') or rule['record']}: {error}"


def _of_alertmanager(document: dict[str, Any]) -> Iterator[str]:
    receivers = [receiver["name"] for receiver in document["receivers"]]
    spans = [each["name"] for name in ("time_intervals", "mute_time_intervals") for each in document.get(name) or []]
    yield from _twice("receiver", receivers)
    waiting = [document["route"]]
    while waiting:
        route = waiting.pop()
        waiting += route.get("routes") or []
        if "receiver" in route and route["receiver"] not in receivers:
            yield f"a route refers to the receiver {route['receiver']!r}, which is not defined"
        for name in route.get("mute_time_intervals") or []:
            if name not in spans:
                yield f"a route refers to the time interval {name!r}, which is not defined"


def _twice(what: str, names: list[str]) -> Iterator[str]:
    yield from (f"the {what} {name!r} is defined twice" for name, count in Counter(names).items() if count > 1)


def _pattern(regex: str) -> Iterator[str]:
    try:
        go_pattern(regex)
    except InvalidPattern as error:
        yield str(error)

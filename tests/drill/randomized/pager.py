"""Reads what the webhook receivers recorded. Unlike a Slack message, a webhook says to which incident it belongs."""

from collections.abc import Iterator, Mapping
from pathlib import Path

from msgspec.structs import replace

from alert_rules.queries.dialect import DECIDED_BY
from compose.lab.local.receiver import read_records
from tests.drill.randomized.record import CLIENT_DOWN, CRITICAL, FLAPPING, WARNING, Notice


def read_notices(files: Mapping[str, Path], began: float) -> Iterator[Notice]:
    """Return each page and warning in *files*, which has a file for each stack. *began* is in Unix seconds."""
    for stack, file in files.items():
        for record in read_records(file):
            for alert in record.notification.alerts:
                if alert.labels.get("severity") in {CRITICAL, WARNING}:
                    notice = notice_of(alert.labels, alert.annotations, record.received_at - began)
                    yield replace(
                        notice, key=record.notification.group_key, is_firing=alert.status == "firing", stack=stack
                    )


def notice_of(labels: Mapping[str, str], annotations: Mapping[str, str], at: float) -> Notice:
    """Return the notice of a firing alert, without a key."""
    job = f"{labels.get('namespace')}/{labels['exported_job']}" if "exported_job" in labels else ""
    return Notice(
        at=at,
        alert=labels["alertname"],
        severity=labels["severity"],
        team=labels.get("team", ""),
        job=job,
        group=labels.get("task_group", ""),
        text="" if job else " ".join(annotations.get(part, "") for part in ("summary", "description")),
        is_fall_back=DECIDED_BY in labels,
        client=labels.get("instance", "") if labels["alertname"] == CLIENT_DOWN else "",
        is_flapping=any(FLAPPING in text for text in annotations.values()),
    )

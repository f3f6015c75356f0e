"""Speaks to a real Alertmanager as Prometheus does."""

import json
import re
import urllib.request
from datetime import UTC, datetime, timedelta

from alert_rules.queries.dialect import INCIDENT

_DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
_VALUE = re.compile(r"\{\{\s*\$(labels\.(\w+)|value)[^}]*\}\}")
_OF_SERVE = re.compile(r"\{\{ with [^}]*__name__.\) \}\}\{\{ \S+ \}\}\{\{ else \}\}(.*?)\{\{ end \}\}")
"""A text that `serve` writes, and the rule's own text for when `serve` is away."""


def get(port, path):
    """Return what the API says."""
    with _DIRECT.open(f"http://127.0.0.1:{port}/api/v2/{path}", timeout=5) as answer:
        return json.loads(answer.read())


def post(port, *alerts):
    """Send alerts as Prometheus does."""
    request = urllib.request.Request(
        f"http://127.0.0.1:{port}/api/v2/alerts",
        json.dumps(list(alerts)).encode(),
        {"Content-Type": "application/json"},
    )
    with _DIRECT.open(request, timeout=5) as answer:
        assert answer.status == 200


def alert_of(rules, links, name, start, *, ended=False, **labels):
    """Return the alert *name* as the rule of that name would give it, with its texts filled in.

    What has begun longer than group_wait ago is notified without that wait, one alert at a time: *start* is now.
    """
    document = rules.alert(name).document(links)
    document["labels"].pop(INCIDENT, None)  # the first one has none
    labels = {**document["labels"], "alertname": name, **labels}
    texts = {
        key: _VALUE.sub(lambda found: str(labels.get(found[2], 3)), _OF_SERVE.sub(r"\1", text))
        for key, text in document["annotations"].items()
    }
    now = datetime.now(UTC)
    return {
        "labels": labels,
        "annotations": texts,
        "startsAt": start.isoformat(),
        "endsAt": (now if ended else now + timedelta(minutes=10)).isoformat(),
        "generatorURL": "http://127.0.0.1:9090/graph",
    }

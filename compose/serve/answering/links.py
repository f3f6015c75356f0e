"""Signs the link in a notification, so that its reader may see and answer that incident without a token. Pure."""

import base64
import hashlib
import hmac
import json
from collections.abc import Mapping
from urllib.parse import parse_qsl, urlsplit

from compose.serve.incidents.table import KEY_PREFIX

SIGNATURE = "signature"
TEST_QUERY = {"alert": "NomadJobDown", "namespace": "default", "exported_job": "outrider-test", "test": "yes"}
"""In the link of a test notification. It resembles a real link, so that a filter treats both alike."""
FIRED_SECONDS = 300.0
"""How far a link's time may lie outside its outage. The time is from the clock of Prometheus, and is a scrape late."""
_SIGNED = ("alert", "region", "namespace", "exported_job", "instance", "datacenter", "incident", "fired", "at")
"""Not the cluster, which can be renamed, and not what a mail program adds. Each region has its own secret."""


def signed(link: str, key: str, secret: bytes) -> str:
    """Return *link* with a signature for the incident with this *key*."""
    number = key.removeprefix(KEY_PREFIX)
    return f"{link}&{SIGNATURE}={number}.{_mac(number, query_in(link), secret)}"


def key_in(query: Mapping[str, str], secret: bytes) -> str:
    """Return the key of the incident for which *query* was signed; "" if it has no valid signature."""
    number, _, mac = query.get(SIGNATURE, "").partition(".")
    is_valid = hmac.compare_digest(mac.encode(errors="replace"), _mac(number, query, secret).encode())
    return KEY_PREFIX + number if is_valid else ""


def query_in(link: str) -> dict[str, str]:
    """Return the parameters of *link*."""
    return dict(parse_qsl(urlsplit(link).query))


def digest_of(query: Mapping[str, str]) -> str:
    """Return a short text that differs for links to different alerts. Alertmanager's templates add `fired` later."""
    content = json.dumps([query.get(name, "") for name in _SIGNED if name != "fired"])
    return hashlib.sha256(content.encode()).hexdigest()[:16]


def _mac(number: str, query: Mapping[str, str], secret: bytes) -> str:
    content = json.dumps([number, *(query.get(name, "") for name in _SIGNED)]).encode()
    return base64.b32encode(hmac.digest(secret, content, "sha256")[:15]).decode().lower()

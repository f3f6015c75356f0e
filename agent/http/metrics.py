"""Telemetry: /v1/metrics, as JSON, or as text for Prometheus with ?format=prometheus."""

from aiohttp import web

from agent.errors import RequestRefused
from agent.http.access import nothing
from agent.http.api import AgentApi
from agent.http.reply import JSON, PROMETHEUS, Reply, get, takes_gzip, wants_indented


async def metrics(api: AgentApi, request: web.Request) -> Reply:
    """Answer with all series; 415 for Prometheus where `prometheus_metrics` is off; any other format is JSON."""
    packed = takes_gzip(request) and not wants_indented(request)
    headers = {"Content-Encoding": "gzip"} if packed else {}
    if request.query.get("format") != "prometheus":
        return Reply(await api.metrics_json(packed=packed), content_type=JSON, headers=headers)
    text = await api.metrics_prometheus(packed=packed)
    if text is None:
        raise RequestRefused("Prometheus is not enabled", 415)
    return Reply(text, content_type=PROMETHEUS, headers=headers)


ROUTES = (get("/v1/metrics", metrics, nothing),)

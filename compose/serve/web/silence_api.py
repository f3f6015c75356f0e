"""The path /silences of `serve --notify`, which `outrider silence` uses."""

import hmac
from http import HTTPStatus

import msgspec

from compose.inspection.silence_requests import (
    PROOF,
    PROOF_SECONDS,
    SilenceAction,
    SilenceAnswer,
    SilenceOffer,
    SilenceRequest,
    proof_of,
)
from compose.serve.access.local_key import LocalKey
from compose.serve.answering.answers import NotAnswered
from compose.serve.queries.callers import CallerRefused, asked_regions, cluster_of_caller, unclear_region
from compose.serve.running.service import WatchedRegions
from compose.serve.web.silencing import Silencing
from compose.serve.web.views import RegionView
from telemetry.apis.tokens import can_be_sent
from telemetry.shared.http_server import Request, Response

_JSON = "application/json"


def answer(service: WatchedRegions, request: Request, now: float, *, has_password: bool) -> Response:
    """Handle a request. A GET says where the local key is, and changes nothing."""
    try:
        return Response(
            HTTPStatus.OK, msgspec.json.encode(_answer(service, request, now, has_password=has_password)), _JSON
        )
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        refusal = CallerRefused(HTTPStatus.BAD_REQUEST, f"the request is not one of `outrider silence`: {error}")
    except NotAnswered as error:
        refusal = CallerRefused(HTTPStatus.CONFLICT, str(error))
    except CallerRefused as error:
        refusal = error
    return Response(refusal.status, f"{refusal}\n".encode(errors="replace"))


def _answer(
    service: WatchedRegions, request: Request, now: float, *, has_password: bool
) -> SilenceOffer | SilenceAnswer:
    key = service.local_key
    if key is None:
        raise CallerRefused(HTTPStatus.CONFLICT, "this `outrider serve` sends to Alertmanager, which has the silences")
    if request.method != "POST":
        return SilenceOffer(str(key.file))
    if "Origin" in request.headers:
        # A browser would add the visitor's password to a request from any site.
        raise CallerRefused(HTTPStatus.FORBIDDEN, "a browser must use the forms of the web pages")
    asked = msgspec.json.decode(request.body, type=SilenceRequest)
    is_trusted = has_password or _has_proof(request, asked, key, now)
    return _done(service, asked, _regions(service, request, asked, now, is_trusted=is_trusted))


def _has_proof(request: Request, asked: SilenceRequest, key: LocalKey, now: float) -> bool:
    proof = request.query.get(PROOF, "").encode(errors="replace")
    is_fresh = abs(now - asked.at) <= PROOF_SECONDS
    return is_fresh and hmac.compare_digest(proof, proof_of(request.body, key.key).encode())


def _regions(
    service: WatchedRegions, request: Request, asked: SilenceRequest, now: float, *, is_trusted: bool
) -> list[Silencing]:
    query = {"cluster": service.known.present_names.get(asked.cluster, asked.cluster), "region": asked.region}
    token = request.headers.get("X-Nomad-Token", "")
    own_cluster = cluster_of_caller(service, query) if token and can_be_sent(token) else ""
    regions = []
    for key in asked_regions(service, query):
        view = RegionView(service, key, token if key[0] == own_cluster else "", now)
        regions.append(Silencing(view, view.answers, is_trusted=is_trusted))
    return regions


def _done(service: WatchedRegions, asked: SilenceRequest, regions: list[Silencing]) -> SilenceAnswer:
    if asked.action is SilenceAction.LIST:
        listed = [region.listed(silence) for region in regions for silence in region.active]
        is_partial = any(len(region.active) < len(region.answers.silences()) for region in regions)
        notes = ["Silences that you may not read are left out."] if is_partial else []
        return SilenceAnswer(silences=listed, notes=notes)
    if asked.action is SilenceAction.END:
        return _end(asked.id, regions)
    region, *others = regions
    if others and not service.plan.has_default_region:
        raise unclear_region(service)
    if asked.job:
        silence, notes = region.silence_job(asked.job, asked.seconds, is_pattern=asked.is_pattern)
    elif asked.name:
        silence, notes = region.silence_agent(asked.name, asked.seconds, with_risk=asked.with_risk)
    else:
        silence, notes = region.silence_region(asked.seconds)
    if others:
        notes = [*notes, "This covers only the region of NOMAD_ADDR of `serve`. For another one, add --region."]
    return SilenceAnswer(silences=[region.listed(region.add(silence, asked.comment, asked.created_by))], notes=notes)


def _end(silence_id: str, regions: list[Silencing]) -> SilenceAnswer:
    for region in regions:
        for silence in region.active:
            if silence.id == silence_id:
                region.end(silence)
                return SilenceAnswer(silences=[region.listed(silence)])
    text = f"there is no silence with the ID {silence_id[:80]!r}; `outrider silence list` shows the active silences"
    raise CallerRefused(HTTPStatus.NOT_FOUND, text)

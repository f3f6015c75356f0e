"""Finds the variables that running jobs need for their next start, and that no longer exist. It never reads a value."""

import logging
import re
from collections.abc import Collection
from urllib.parse import quote

import msgspec

from telemetry.alerting.evidence import RequiredVariables, Variable
from telemetry.apis.nomad_api import ApiError, ApiFailure
from telemetry.changes.comparing import ListedVariable
from telemetry.nomad.reader import Reader
from telemetry.watching.polling.probes import answering_server
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import ExporterSettings

log = logging.getLogger(__name__)

ROUND_SECONDS = 30.0
_WAIT_SECONDS = 5.0
_LISTS_ALL = re.compile(r'path\s+"\*"\s*\{\s*capabilities\s*=\s*\[[^\]]*"(?:list|read)"')


class _Token(msgspec.Struct, frozen=True):
    AccessorID: str = ""
    Type: str = ""
    Policies: list[str] | None = None
    Roles: list[object] | None = None


class _Policy(msgspec.Struct, frozen=True):
    Rules: str = ""


class VariablesReader:
    """Lists the variables with one request, and only if a template needs one."""

    task = "causes"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._seen: set[Variable] = set()
        self._problem = ""

    def close(self) -> None:
        """Do nothing: this reader keeps no connection open."""

    def step(self) -> float:
        """Compare the list with what the jobs need."""
        region_state = self._reading.region_state
        server = answering_server(self._settings, self._reading)
        if (
            region_state.workload is None
            or server is None
            or region_state.visibility.stale_reason(self._reading.clock.wall())
        ):
            region_state.evidence.required_variables = RequiredVariables()
            return _WAIT_SECONDS
        required = region_state.workload.required_variables()
        needs = {
            variable: jobs
            for variable, jobs in required.items()
            if variable.namespace in region_state.visibility.watched
        }
        found = RequiredVariables()
        asked_at = self._reading.clock.wall()
        if needs:
            reader = Reader(self._settings.api_of(server, _WAIT_SECONDS))
            try:
                found = self._compare(reader, needs.keys())
            except ApiFailure as error:
                self._report(f"the variables cannot be listed: {error}")
        jobs = {job for variable in found.missing for job in needs[variable]}
        region_state.evidence.required_variables = found._replace(jobs=jobs, listed_at=asked_at)
        return ROUND_SECONDS

    def _compare(self, reader: Reader, needed: Collection[Variable]) -> RequiredVariables:
        """Nomad silently leaves out what the token may not list, so an absence alone proves nothing."""
        listed = {
            Variable(each.Namespace, each.Path)
            for each in reader.get("/v1/vars", list[ListedVariable], {"namespace": "*"})
        }
        self._seen = (self._seen | listed).intersection(needed)
        missing = set(needed) - listed
        if missing and not lists_everything(reader):
            self._report("the token of `serve` may lack `list` on variables")
            # If the whole list has become empty, the token has probably lost that right.
            missing = missing & self._seen if listed else set()
        return RequiredVariables(existing=listed.intersection(needed), missing=missing)

    def _report(self, problem: str) -> None:
        if problem != self._problem:
            log.warning("a deleted variable may go unnoticed error=%r", problem)
        self._problem = problem


def lists_everything(reader: Reader) -> bool:
    """Return True only if the token is known to list every variable. Raises ApiFailure."""
    try:
        token = reader.get("/v1/acl/token/self", _Token)
    except ApiError as error:
        return "ACL support disabled" in error.body
    if token.Type == "management" or token.AccessorID == "acls-disabled":
        return True
    policies = (reader.get(f"/v1/acl/policy/{quote(name, safe='')}", _Policy) for name in token.Policies or ())
    rules = re.sub(r"(?:#|//).*", "", "\n".join(policy.Rules for policy in policies))
    # Nomad applies only the closest block of a namespace, and the closest path in it.
    blocks = re.split(r'\bnamespace\s*["{]', rules)[1:]
    is_open = all(_LISTS_ALL.search(block) and len(re.findall(r"\bpath\s", block)) == 1 for block in blocks)
    return bool(blocks) and is_open and '"deny"' not in rules and not token.Roles

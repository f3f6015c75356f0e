"""Faults of whole zones, and of two regions that share their ACLs. The first region is the authoritative one."""

from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from compose.lab.local.cluster import LocalError
from compose.lab.local.tls import api_of
from telemetry.apis.nomad_api import ApiFailure, NomadApi
from telemetry.shared.whole_files import File, write_files
from tests.drill.actions import LoseZone
from tests.drill.fault import NEVER, SIZES, Action, Fault, Setup, Stage, on, one
from tests.drill.faults_of_servers import FAR_REGION
from tests.drill.jobs import TIMEOUT_SECONDS, job
from tests.drill.local_stage import LocalStage, local

_CATCH_UP_SECONDS = 120.0
_GOSSIP_SECONDS = 70.0
"""Time for cross-region gossip to mark a server as failed."""

_POLICY = "/v1/acl/policy/drill"


def _api(stage: LocalStage, *, far: bool, token: str = "") -> NomadApi:
    settings = stage.cluster.settings
    api = api_of(settings, settings.servers_of(settings.far_region if far else settings.region)[0], TIMEOUT_SECONDS)
    return NomadApi(replace(api, token=token or api.token))


def _submit(stage: LocalStage, *, far: bool) -> None:
    """Register a job and remove it again; raises ApiFailure."""
    with _api(stage, far=far) as api:
        api.put("/v1/jobs", job("meanwhile", count=0, command=("/bin/true",)))
        api.delete("/v1/job/meanwhile", {"purge": "true"})


def _write_policy(stage: LocalStage) -> str:
    """Change a policy in the authoritative region, and return its new description."""
    description = str(stage.rng.random())
    with _api(stage, far=False) as api:
        api.put(_POLICY, {"Name": "drill", "Description": description, "Rules": 'node { policy = "read" }'})
    return description


def _await_policy(stage: LocalStage, description: str, token: str = "") -> None:
    def has_it() -> bool:
        with suppress(ApiFailure), _api(stage, far=True, token=token) as api:
            return bool(api.get(_POLICY).value["Description"] == description)
        return False

    if not stage.until(has_it, _CATCH_UP_SECONDS):
        raise LocalError(f"the second region lacks a policy {_CATCH_UP_SECONDS:.0f} s after the fault was healed")


@dataclass(frozen=True, slots=True)
class LoseOneRegion(Action):
    """Every server of one region dies. The other region must take a job, and ACLs must be replicated afterwards."""

    far: bool

    def inject(self, stage: Stage) -> None:
        """Kill them."""
        stage.kill(*(local(stage).far_servers if self.far else stage.servers))

    def heal(self, stage: Stage) -> None:
        """Start them again."""
        here = local(stage)
        _submit(here, far=not self.far)
        here.revive()
        here.wait_well()
        _await_policy(here, _write_policy(here))


class CutRegions(Action):
    """Partitions the regions. Both must accept a job, and a policy written meanwhile must replicate afterwards."""

    def inject(self, stage: Stage) -> None:
        """Cut both ways."""
        here = local(stage)
        here.cut_one_way(here.servers, here.far_servers)
        here.cut_one_way(here.far_servers, here.servers)

    def heal(self, stage: Stage) -> None:
        """Use both regions, restore the link, and wait for replication."""
        here = local(stage)
        _submit(here, far=False)
        _submit(here, far=True)
        description = _write_policy(here)
        here.mend()
        _await_policy(here, description)


@dataclass(frozen=True, slots=True)
class RevokeReplication(Action):
    """The replication token stops being a management token."""

    spare: dict[str, tuple[str, Any]] = field(default_factory=dict, hash=False)
    """Maps the cluster's token to a spare management token and the original token record to restore."""

    def inject(self, stage: Stage) -> None:
        """Give `serve` another token, and make this one a client token."""
        here = local(stage)
        with _api(here, far=False) as api:
            own = api.get("/v1/acl/token/self").value
            spare = api.put("/v1/acl/token", {"Type": "management", "Global": True}).value["SecretID"]
            self.spare[own["SecretID"]] = spare, own
            if file := here.cluster.settings.exporter_token_file:
                _await_policy(here, _write_policy(here), spare)
                write_files([File(file, spare, mode=0o600)])
            api.put(f"/v1/acl/token/{own['AccessorID']}", own | {"Type": "client", "Policies": ["none"]})

    def heal(self, stage: Stage) -> None:
        """Give it its rights back."""
        here = local(stage)
        spare, own = self.spare.pop(here.cluster.settings.acl_token)
        with _api(here, far=False, token=spare) as api:
            api.put(f"/v1/acl/token/{own['AccessorID']}", own)
        _await_policy(here, _write_policy(here))


REGION_FAULTS = (
    Fault(
        name="zone-lost-labelled",
        what="One of three zones dies, and Prometheus knows the datacenter of each agent.",
        action=LoseZone("a"),
        arrives=on(SIZES, one("NomadZoneDown")),
        setup=Setup.ZONES,
        lasts_seconds=240.0,
    ),
    Fault(
        name="replicating-region-lost",
        what="Every server of a region dies that replicates ACLs. The authoritative region takes a job.",
        action=LoseOneRegion(far=True),
        arrives=on((3,), one("NomadQuorumLost", region=FAR_REGION)),
        setup=Setup.SHARED_ACLS,
        lasts_seconds=300.0,
    ),
    Fault(
        name="authoritative-region-lost",
        what="Every server of the authoritative region dies. The other region takes a job.",
        action=LoseOneRegion(far=False),
        arrives=on((3,), one("NomadQuorumLost")),
        setup=Setup.SHARED_ACLS,
        lasts_seconds=300.0,
    ),
    Fault(
        name="cut-regions",
        what="The link between two regions fails. Both take a job, and a policy arrives once the link is back.",
        action=CutRegions(),
        arrives=on(
            (3,), *(one("NomadRegionCutOff", region=name, needs_seconds=_GOSSIP_SECONDS) for name in ("", FAR_REGION))
        ),
        setup=Setup.SHARED_ACLS,
        lasts_seconds=60.0,
        nomad_since="1.4.3",
    ),
    Fault(
        name="replication-token-revoked",
        what="The token with which a region replicates ACLs loses its rights.",
        action=RevokeReplication(),
        arrives=on((3,), one("NomadAclReplicationStalled", region=FAR_REGION)),
        setup=Setup.SHARED_ACLS,
        nomad_since=NEVER,
    ),
)

"""`why` and `ok-to-stop`, with their own readers, in the simulated region."""

from types import SimpleNamespace

from msgspec.structs import replace

from compose.inspection.consul import ConsulRead
from compose.inspection.servers.leader import Leader
from compose.inspection.servers.stopping import Question, of_clients
from compose.inspection.why.gather import Gatherer
from compose.inspection.why.history import noted
from compose.inspection.why.job import explain
from telemetry.apis.nomad_api import ApiSettings
from telemetry.nomad.bodies import Node
from telemetry.nomad.reader import Reader
from telemetry.watching.state.sources import ConsulSettings
from tests.places import PLACE
from tests.telemetry.recovery.network import CONSUL

CONSUL_SETTINGS = ConsulSettings(server=CONSUL)


def _api(region):
    return ApiSettings(address=f"http://{region.leader.host}:4646", region="global")


def why(job, consul=CONSUL_SETTINGS, serve=None):
    """With *serve*, the command also gets that process's state of the job, as it does from /history."""
    history = None
    if serve is not None:
        answer = replace(noted(), groups=serve.region_state.workload.stored_of(job.key))
        history = SimpleNamespace(is_named=True, how_to_name=str, url="", read=lambda *_: answer)
    reader = Gatherer(Reader(_api(job.region)), history, job.region.wall, ConsulRead(consul, _api(job.region)).health)
    return explain(reader.evidence(*job.key), PLACE)


def ok_to_stop(region, *clients, consul=CONSUL_SETTINGS, fragile=(), **options):
    leader = Leader(_api(region))
    nodes = leader.get("/v1/nodes", list[Node])
    question = Question((), consul=consul, **options)
    question.failing.begin_attempt()
    return of_clients(
        question,
        leader,
        {each.id for each in clients},
        nodes,
        region.now,
        region="global",
        fragile=fragile,
    )

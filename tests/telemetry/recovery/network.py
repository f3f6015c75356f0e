"""The HTTP answers of the simulated region, in place of sockets and threads. Source: tests/golden/nomad-bodies."""

import socket
import sys
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from email.utils import formatdate
from functools import lru_cache, partial
from unittest.mock import patch
from urllib.parse import unquote
from weakref import WeakSet

import msgspec

from telemetry.apis import nomad_api
from telemetry.apis.nomad_api import ApiUnreachable, NomadApi
from telemetry.apis.prometheus_api import Prometheus, Result
from telemetry.watching.polling import job_reader

CONSUL = "192.0.2.100:8500"
NAMESPACES = ("default", "shop")
COLLECTION_SECONDS = 1
"""How often a client measures its tasks. It measures its host at each request, like a busy one."""
PATHS = {
    "agent": ("/v1/agent/self",),
    "operator": ("/v1/operator/",),
    "nodes": ("/v1/node", "/v1/client/stats"),
    "plugins": ("/v1/plugins",),
    "volumes": ("/v1/volumes",),
    "checks": ("/v1/client/allocation/",),
    "keyring": ("/.well-known/",),
}
"""What a policy or a proxy can deny by path."""
SOURCES = (*PATHS, "catalog", "stream", "consul", "namespace", "token", "network")
"""Everything that `Network.denied` can hold. "namespace" is `shop`, and "network" is a firewall in front of `serve`."""
_OPEN = ("/v1/status/leader", "/.well-known/jwks.json")
_DENIED = 403, b"Permission denied"
_NO_PATH = 500, b"rpc error: No path to node"
_LOG_ENTRIES = 100_000
_EVENTS_ONLY = ("DeploymentID", "PreviousAllocation")
_date = lru_cache(1)(partial(formatdate, usegmt=True))


class Network:
    """Answers the requests of every process. *peers* has the function that serves `/state` at each address."""

    def __init__(self, region):
        self.region = region
        self.denied, self.peers = set(), {}
        self.caller = ""
        """The address of the process that runs."""
        self.cut_off = set()
        """The addresses of the processes that reach no agent."""
        self.is_split = False
        """Whether the processes cannot reach each other."""
        self._servers = {f"{each.host}:4646": each for each in region.servers}
        self.is_buffering = False
        """Whether a proxy holds back the event stream. Other requests pass."""
        self.hides_indexes = False
        self.prometheus_stores = True
        self.more_consul_checks = []
        self.troubles = {
            "refusal": "",
            "write_error": "",
            "listen_error": "",
            "later_state": "",
            "unwatched": {},
            "regions": ("global", "eu"),
        }
        """What the process around the first region notes in `OwnTroubles`."""
        self.token_ends_at = None
        self.reported_consul = CONSUL
        """The address in the servers' `consul` block."""
        self.hidden_services = None
        """If it is a set, Consul has ACLs, and leaves out these services without saying so."""
        self.consul_tokens = {}
        """The last token that each address of Consul has got."""
        self._connected = WeakSet()
        """The API clients that have an open connection."""
        self._denied_to = {}
        self._lists = {}
        self._consul = 1, []

    def deny(self, source):
        self.denied.add(source)
        if source in {"stream", "namespace", "token", "network"}:
            self.region.end_streams()

    def deny_to(self, address, source):
        """Deny *source* only to the process at *address*."""
        self._denied_to[address] = source
        self.region.end_streams()

    def _lacks(self, source):
        return source in self.denied or self._denied_to.get(self.caller) == source

    def allow(self, source):
        self.denied.discard(source)

    @contextmanager
    def installed(self):
        """Route the product's requests here, and run its thread pools inline."""
        modules = (each for name, each in list(sys.modules.items()) if name.startswith("telemetry."))
        pooling = [each for each in modules if vars(each).get("ThreadPoolExecutor") is ThreadPoolExecutor]
        replacements = [
            (socket.socket, "connect", _refuse_sockets),
            (NomadApi, "_send_once", lambda api, _, path, query, *__: self._request(api, path, query)),
            (Prometheus, "query_now", lambda *_: self._of_prometheus()),
            (job_reader, "Stream", lambda api, namespace, _: _Stream(self, api.settings.address, namespace)),
            *((each, "ThreadPoolExecutor", _Inline) for each in pooling),
        ]
        with ExitStack() as stack:
            for each in replacements:
                stack.enter_context(patch.object(*each))
            yield

    def _of_prometheus(self):
        return [Result({}, ((self.region.now, float(self.prometheus_stores)),))]

    def server_at(self, address):
        return self._servers.get(address.removeprefix("http://"))

    @property
    def is_cut_off(self):
        return "network" in self.denied or self.caller in self.cut_off

    def may_read(self, namespace):
        return namespace in {"default", "*"} or not self._lacks("namespace")

    def _request(self, api, path, query):
        address = api.settings.address
        server = self.server_at(address)
        if server and server.is_up and not server.accepts_connections and api not in self._connected:
            raise ApiUnreachable(f'Get "{address}{path}": context deadline exceeded') from TimeoutError()
        if address.endswith(":8500"):
            self.consul_tokens[address.removeprefix("http://")] = api.settings.token
        self._connected.discard(api)  # A request that gets no answer closes its connection.
        response = self._send(address, path, query)
        self._connected.add(api)
        return response

    def _send(self, address, path, query):
        headers, place = {}, address.removeprefix("http://")
        is_blocked = self.is_split and place != self.caller if path == "/state" else self.is_cut_off
        if is_blocked:
            raise ApiUnreachable(f'Get "{address}{path}": context deadline exceeded')
        if path == "/state":
            status, body = 200, (self.peers.get(place) or _refused(address))(query)
        elif place == CONSUL and path == "/v1/acl/token/self":
            status, body = (401, b"ACL support disabled") if self.hidden_services is None else (403, b"ACL not found")
        elif place == CONSUL:
            status, body = 200, self._of_consul(path, headers)
        elif server := self._servers.get(place):
            status, body = self._of_server(server, path, query, headers) if server.is_up else _refused(address)
        else:
            status, body = self._of_client(place, path)
        return nomad_api._Raw(status, headers, body if isinstance(body, bytes) else msgspec.json.encode(body), path)

    def _of_client(self, place, path):
        client = next((each for each in self.region.clients.values() if _address(each) == place), None)
        if client is None or not (client.is_up or client.is_cut_off):
            raise ApiUnreachable(f'Get "http://{place}{path}": context deadline exceeded')
        if path == "/v1/agent/self":
            config = {"DevMode": False, "LeaveOnInt": False, "LeaveOnTerm": False, "Client": {}, "Ports": {}}
            body = {"config": config | client.config, "stats": {"client": {"node_id": client.id}}}
            return _DENIED if self._lacks("agent") else (200, body)
        if path == "/v1/agent/health":
            return 200, {"client": {"ok": True, "message": "ok"}}
        return (200, self._leader()) if self.region.leader and client.is_up else (500, b"No cluster leader")

    def _leader(self):
        return f"{self.region.leader.host}:4647" if self.region.leader else ""

    def _of_server(self, server, path, query, headers):
        region = self.region
        if not (region.knows_token or path in _OPEN):
            return _DENIED
        if (self.denied or self._denied_to) and self._is_denied(path, query):
            return _DENIED
        if path == "/v1/agent/self":
            return 200, self._own_view(server)
        if region.leader is None and "stale" not in query:
            return 500, b"No cluster leader"
        headers["X-Nomad-Knownleader"] = "true" if region.leader else "false"
        match path.split("/")[2:]:
            case ["status", "leader"]:
                headers["Date"] = _date(region.now)
                return 200, f"{server.host}:4647" if server.claims_lead else self._leader()
            case [("nodes" | "jobs" | "allocations" | "deployments") as table]:
                if not self.hides_indexes:
                    headers["X-Nomad-Index"] = str(region.indexes[table])
                return 200, [] if query.get("per_page") == 1 else self._list(table)
            case ["namespaces"]:
                return 200, [{"Name": each} for each in NAMESPACES if self.may_read(each)]
            case ["operator", "autopilot", "health"]:
                return self._autopilot()
            case ["operator", "scheduler", "configuration"]:
                return 200, {"SchedulerConfig": {"PauseEvalBroker": region.is_broker_paused}}
            case ["jwks.json"]:
                keys = [{"kid": each} for each in region.signing_keys]
                return (200, {"keys": keys}) if server.has_keys else (500, b'no such key "0df482d5" in keyring')
            case ["evaluations"]:
                return 200, [each.evaluation | {"Status": "blocked"} for each in region.jobs.values() if each.queued]
            case ["evaluations", "count"]:
                return 200, {"Count": 0}
            case ["plugins"]:
                return 200, [_plugin(*each) for each in region.plugins.items()]
            case ["volumes"]:
                return 200, [_volume(*each) for each in region.plugins.items() if self.may_read("shop")]
            case ["acl", "token", "self"] if self.token_ends_at:
                times = {"CreateTime": self.token_ends_at - 365 * 86_400, "ExpirationTime": self.token_ends_at}
                return 200, {name: datetime.fromtimestamp(at, UTC) for name, at in times.items()}
            case ["acl", "token", "self"] if region.policy:
                return 200, {"Type": "client", "Policies": ["outrider"]}
            case ["acl", "policy", _]:
                return 200, {"Rules": region.policy}
            case ["acl", "token", "self"]:
                return 400, b"ACL support disabled"
            case ["job", _, "plan"]:
                return _DENIED
            case ["vars"]:
                return 200, [{"Namespace": "shop", "Path": each} for each in region.variables if self.may_read("shop")]
            case ["job", name, "evaluations"]:
                return 200, self._evaluations(query["namespace"], unquote(name))
            case ["job", name, *part]:
                return self._of_job(region.jobs.get((query["namespace"], unquote(name))), "".join(part))
            case ["services" | "service" | "allocation" as kind, *name]:
                return self._of_catalog(kind, unquote("".join(name)), query)
            case ["node", name, *part]:
                return self._of_node(region.clients.get(name), "".join(part))
            case ["client", "stats"]:
                client = region.clients.get(query["node_id"])
                return (
                    (200, _host_stats(client) | {"Timestamp": int(region.now * 1e9)})
                    if client and client.is_up
                    else _NO_PATH
                )
            case ["client", "allocation", name, "checks"]:
                return _checks(region.allocations.get(name))
            case ["client", "allocation", name, "stats"]:
                return _task_stats(region.allocations.get(name), region.now)
        raise AssertionError(f"the simulation has no answer for {path}")

    def _is_denied(self, path, query):
        return (
            ("token" in self.denied and path not in _OPEN)
            or ("catalog" in self.denied and "/service" in path)
            or any(path.startswith(PATHS.get(each, ())) for each in self.denied)
            or not self.may_read(query.get("namespace", "*"))
        )

    def _list(self, table):
        version = self.region.index, self.region.indexes[table], self.may_read("shop")
        if self._lists.get(table, (None,))[0] != version:
            if table == "nodes":
                items = list(map(_node, self.region.clients.values()))
            else:
                stub = {"jobs": lambda each: each.stub(), "allocations": _stub, "deployments": lambda each: each.body}
                items = map(stub[table], getattr(self.region, table).values())
                items = [each for each in items if self.may_read(each["Namespace"])]
            self._lists[table] = version, msgspec.json.encode(items)
        return self._lists[table][1]

    def _registered(self, provider):
        running = (
            each for each in self.region.allocations.values() if each.is_listed_as_running and each.job.is_registered
        )
        return [each for each in dict.fromkeys((*running, *self.region.leftovers)) if each.job.provider == provider]

    def _of_catalog(self, kind, name, query):
        if kind == "allocation":
            if (allocation := self.region.allocations.get(name)) is None:
                return 404, b"alloc not found"
            return (200, allocation.body) if self.may_read(allocation.job.namespace) else (404, b"Unknown allocation")
        entries = [_registration(each) for each in self._registered("nomad") if self.may_read(each.job.namespace)]
        if kind == "services":
            return 200, [{"Namespace": each["Namespace"], "Services": [each]} for each in entries]
        return 200, [each for each in entries if (each["Namespace"], each["ServiceName"]) == (query["namespace"], name)]

    def _of_job(self, job, part):
        if job is None:
            return (404, b"job not found") if part in {"", "versions"} else (200, [])
        if part == "services":
            return 200, [_registration(each) for each in self._registered("nomad") if each.job is job]
        if part == "summary":
            return 200, job.stub()["JobSummary"]
        deployments = [each.body for each in self.region.deployments.values() if each.job is job]
        return 200, {
            "": job.body,
            "deployments": deployments,
            "deployment": deployments[-1] if deployments else None,
            "versions": {"Versions": job.versions},
            "allocations": list(map(_stub, job.allocations())),
        }[part]

    def _evaluations(self, *key):
        earlier = [each for each in self.region.deregistrations if (each["Namespace"], each["JobID"]) == key]
        job = self.region.jobs.get(key)
        return [*earlier, job.evaluation] if job and job.evaluation else earlier

    def _of_node(self, client, part):
        if part == "allocations":
            own = (each for each in self.region.allocations.values() if each.client is client)
            return 200, [each.body for each in own if self.may_read(each.job.namespace)]
        if client is None:
            return 404, b"node not found"
        events = [{"Message": "Node heartbeat missed", "Timestamp": at} for at in client.missed_at[-4:]]
        events += [{"Message": "Node drain strategy set", "Timestamp": at} for at in client.drained_at]
        return 200, _node(client) | {"HTTPAddr": _address(client), "Events": events}

    def _own_view(self, server):
        region, index = self.region, str(self.region.index + _LOG_ENTRIES)
        leads, failed = server is region.leader or server.claims_lead, sum(not each.is_up for each in region.servers)
        voters = " ".join(f"{{Suffrage:Voter Address:{each.host}:4647}}" for each in region.servers if each.is_voter)
        raft = dict.fromkeys(("commit_index", "applied_index"), index)
        raft |= {"term": str(region.term - server.claims_lead)}
        raft["last_log_index"] = str(region.index + _LOG_ENTRIES - server.missing_entries)
        raft["last_snapshot_index"] = str(int(raft["last_log_index"]) - server.unsnapshotted_entries)
        raft |= {"last_contact": "0" if leads else "20ms", "latest_configuration": f"[{voters}]"}
        tags = {"role": "nomad", "region": "global", "dc": server.zone, "expect": "3", "build": server.version}
        return {
            "config": {"Consuls": [{"Addr": self.reported_consul, "EnableSSL": None}]},
            "member": {"Name": f"{server.name}.global", "Tags": tags},
            "stats": {
                "nomad": {"server": "true", "leader": str(leads).lower(), "leader_addr": self._leader()},
                "raft": raft,
                "serf": {
                    "members": str(len(region.servers)),
                    "failed": str(failed + server.unseen_members),
                    "left": "0",
                },
            },
        }

    def _autopilot(self):
        servers = [
            {"ID": each.name, "Name": f"{each.name}.global", "Leader": each is self.region.leader, "Voter": True}
            | {"Healthy": each.is_up and not each.lags, "SerfStatus": "alive" if each.is_up else "failed"}
            for each in self.region.servers
            if each.is_voter
        ]
        healthy = sum(each["Healthy"] for each in servers)
        body = {"Healthy": healthy == len(servers), "FailureTolerance": max(0, healthy - len(servers) // 2 - 1)}
        return 200 if body["Healthy"] else 429, body | {"Servers": servers}

    def _of_consul(self, path, headers):
        checks = [{"Node": "consul-1", "CheckID": "serfHealth", "Status": "passing"}]
        if self._lacks("consul"):
            headers["X-Consul-Results-Filtered-By-ACLs"] = "true"
        else:
            running = (each for each in self.region.allocations.values() if each.job.provider == "consul" and each.runs)
            checks += [_consul_check(each) for each in running if each.job.is_registered and each.has_check]
            checks += self.more_consul_checks
            checks = [each for each in checks if each.get("ServiceName") not in (self.hidden_services or ())]
        if checks != self._consul[1]:
            self._consul = self._consul[0] + 1, checks
        headers["X-Consul-Index"] = str(self._consul[0])
        services = {"consul": []} | {each["ServiceName"]: each.get("ServiceTags") for each in checks[1:]}
        instances = [_consul_instance(each) for each in self._registered("consul")]
        services = {each["Service"]["Service"]: [] for each in instances} | services
        if path.startswith("/v1/health/service/"):
            return [each for each in instances if each["Service"]["Service"] == unquote(path.rpartition("/")[2])]
        return {"/v1/health/state/any": checks, "/v1/health/state/warning": [], "/v1/catalog/services": services}[path]


class _Stream:
    """Stands in for the product's `Stream`. It is open while the region lists it."""

    def __init__(self, network, address, namespace):
        self._network, self._namespace = network, namespace
        self.server, self.lines = network.server_at(address), []

    def open(self):
        denied = self._network.denied
        is_hidden = "namespace" in denied and self._namespace != "default"
        is_reached = self.server.is_up and self.server.accepts_connections
        if is_hidden or not is_reached or denied & {"stream", "token"} or self._network.is_cut_off:
            return False
        self._network.region.streams.append(self)
        return True

    def wait(self, seconds):
        """Return at once: the simulation moves the clock."""

    def take(self):
        if self._network.caller in self._network.cut_off:
            raise ApiUnreachable("the stream of events timed out")
        if not self._network.is_buffering:
            lines, self.lines = self.lines, []
            yield from lines
        if self not in self._network.region.streams:
            raise ApiUnreachable("the stream of events ended")

    def close(self):
        region = self._network.region
        region.streams = [each for each in region.streams if each is not self]


class _Inline(Executor):
    def __init__(self, *_, **__):
        pass

    def submit(self, function, /, *arguments, **options):
        future = Future()
        future.set_result(function(*arguments, **options))
        return future


def _refuse_sockets(*_):
    raise AssertionError("the product opened a socket that the simulation does not replace")


def _refused(address):
    raise ApiUnreachable(f'Get "{address}": connect: connection refused') from ConnectionRefusedError()


def _address(client):
    return f"[{client.host}]:4646"


def _node(client):
    drain = client.draining_since and {
        "Status": "draining",
        "StartedAt": datetime.fromtimestamp(client.draining_since, UTC),
    }
    finished = {"Status": "complete", "StartedAt": client.drained_at[-1]} if client.drained_at else None
    return {
        "ID": client.id,
        "Name": client.name,
        "Address": client.host,
        "Datacenter": client.zone,
        "NodePool": client.pool,
        "Version": "1.11.3",
        "Status": client.status,
        "SchedulingEligibility": "eligible" if client.is_eligible else "ineligible",
        "Drain": bool(drain),
        "LastDrain": drain or finished,
        "CreateIndex": client.created,
        "ModifyIndex": client.modified,
        "Drivers": {
            name: {"Detected": True, "Healthy": is_well, "HealthDescription": "Healthy" if is_well else "No answer"}
            for name, is_well in client.drivers.items()
        },
    }


def _host_stats(client):
    disks = [{"Device": "/dev/sda1", "Mountpoint": "/", "Size": 2**36, "UsedPercent": 50.0}]
    if client.disk_percent is not None:
        disks.append({"Device": "/dev/sdb1", "Mountpoint": "/data", "Size": 2**37, "UsedPercent": client.disk_percent})
    return {"AllocDirStats": {"Size": 2**36, "Available": 2**35}, "DiskStats": disks}


def _task_stats(allocation, now):
    """A task that has ended keeps its last measurement. Source: Nomad 1.11.3."""
    if allocation is None:
        return 404, b"Unknown allocation"
    if not (allocation.client.is_up and allocation.client.is_reporting):
        return _NO_PATH
    started = {name: state for name, state in allocation.tasks.items() if state["StartedAt"]}
    measured_at = now - now % COLLECTION_SECONDS
    running = {name: int(measured_at * 1e9) for name, state in started.items() if state["State"] == "running"}
    measured = {name: state["Events"][-1]["Time"] for name, state in started.items()} | running
    tasks = {name: {"Timestamp": at} for name, at in measured.items()}
    return 200, {"Tasks": tasks, "Timestamp": max(running.values(), default=0)}


def _stub(allocation):
    listed = {name: value for name, value in allocation.body.items() if name not in _EVENTS_ONLY}
    return listed | {"JobVersion": allocation.version, "JobType": allocation.job.kind}


def _tags(allocation):
    return ["canary" if allocation.is_canary else "live"]


def _registration(allocation):
    place = {name: allocation.body[name] for name in ("Namespace", "JobID", "NodeID")}
    place |= {
        "ID": f"_nomad-task-{allocation.id}-group-g-{allocation.job.name}-http",
        "Address": "192.0.2.9",
        "Port": 80,
    }
    return place | {"AllocID": allocation.id, "ServiceName": allocation.job.name, "Tags": _tags(allocation)}


def _checks(allocation):
    if allocation is None:
        return 404, b"Unknown allocation"
    if not (allocation.client.is_up and allocation.client.is_reporting):
        return _NO_PATH
    result = {"Service": allocation.job.name, "Check": "alive", "Status": "success" if allocation.passes else "failure"}
    return 200, {"c0ffee": result} if allocation.runs and allocation.has_check else {}


def _consul_check(allocation):
    return {
        "Node": allocation.client.name,
        "CheckID": f"_nomad-check-{allocation.id}",
        "Status": "passing" if allocation.passes and allocation.client.is_up else "critical",
        "ServiceID": f"_nomad-task-{allocation.id}-group-g-{allocation.job.name}-http",
        "ServiceName": allocation.job.service or allocation.job.name,
        "ServiceTags": _tags(allocation),
    }


def _consul_instance(allocation):
    check = _consul_check(allocation)
    is_well = allocation.client.is_up and allocation.job.passes(allocation)
    return {
        "Node": {"Node": check["Node"], "Address": "192.0.2.9"},
        "Service": {"ID": check["ServiceID"], "Service": check["ServiceName"], "Port": 80},
        "Checks": [check | {"Status": "passing" if is_well else "critical"}],
    }


def _plugin(name, is_healthy):
    counts = {"ControllersExpected": 1, "ControllersHealthy": 1, "NodesExpected": 2, "NodesHealthy": 2 * is_healthy}
    return {"ID": name, **counts}


def _volume(plugin, is_healthy):
    return {"ID": f"{plugin}-data", "Namespace": "shop", "PluginID": plugin, "Schedulable": is_healthy}

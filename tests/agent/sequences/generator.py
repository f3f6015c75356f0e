"""Makes a sequence from a seed: a job, valid and invalid changes of it, and commands. Pure."""

import copy
import random
from dataclasses import dataclass, field
from typing import Any

SECOND = 10**9
SCRIPT = "@script"
"""Stands for the path of task.sh."""


@dataclass(frozen=True)
class Step:
    """`kind` names a method of `Side`, which gets `arguments`. `note` says what is new in a job."""

    kind: str
    arguments: dict[str, Any] = field(default_factory=dict)
    note: str = ""


def _condition(left, operator, right=""):
    return {"LTarget": left, "Operand": operator, "RTarget": right}


def _service(**fields):
    return {"Name": "svc", "Provider": "nomad", **fields}


def _checked(**fields):
    check = {"Type": "tcp", "PortLabel": "80", "Interval": SECOND, "Timeout": SECOND, **fields}
    return [_service(Checks=[check])]


def _template(**fields):
    return {"DestPath": "local/file", "EmbeddedTmpl": "text", **fields}


_TEXTS = [
    "plain", "", "s${NOMAD_ALLOC_INDEX}-${node.datacenter}", "${meta.rack}/${attr.kernel.name}",
    "${NOMAD_GROUP_NAME}.${NOMAD_JOB_NAME}", "${node.class}|${node.pool}|${node.region}", "${NOT_SET} $HOME", "a b 'c' ü",
]  # fmt: skip
_METAS = [None, *({key: text} for key in ("k", "c-d", "a.b") for text in _TEXTS), {"${meta.rack}": "v"}]
_LIKES = [None, [{**_condition("${meta.rack}", "=", "r1"), "Weight": 50}], [{**_condition("${meta.rack}", "=", "r2"), "Weight": -9}]]  # fmt: skip
_SPREADS = [
    None,
    [{"Attribute": "${node.datacenter}", "Weight": 50, "SpreadTarget": [{"Value": "dc1", "Percent": 60}]}],
]
_MET = [
    None, [_condition("${attr.kernel.name}", "=", "linux")], [_condition("${meta.rack}", "regexp", "^r[0-9]$")],
    [_condition("${meta.none}", "is_not_set")], [_condition("${meta.rack}", "set_contains_any", "r1,r2")],
    [_condition("${meta.none}", "!=", "x")], [_condition("1.10", "version", "> 1.9")],
]  # fmt: skip

CHANGES = {
    "job.Meta": _METAS,
    "job.Priority": [30, 50, 60],
    "job.Name": ["other"],
    "job.Region": ["global"],
    "job.Namespace": ["default"],
    "job.NodePool": ["default", "all"],
    "job.ParentID": ["fixed"],
    "job.Dispatched": [True],
    "job.Version": [7],
    "job.Update": [None, {"HealthyDeadline": 400 * SECOND}],
    "group.Migrate": [None, {"MaxParallel": 2, "HealthCheck": "task_states", "MinHealthyTime": SECOND, "HealthyDeadline": 99 * SECOND}],
    "group.Volumes": [None, *({"v": {"Name": "v", "Type": "host", "Source": "shared", "ReadOnly": each}} for each in (True, False))],
    "group.RestartPolicy.Delay": [SECOND // 5],
    "group.RestartPolicy.Interval": [7200 * SECOND],
    "group.ReschedulePolicy.Interval": [7200 * SECOND],
    "group.ReschedulePolicy.MaxDelay": [60 * SECOND],
    "group.Update.HealthCheck": ["task_states", "checks"],
    "group.Update.MinHealthyTime": [SECOND // 5],
    "group.Update.ProgressDeadline": [900 * SECOND],
    "group.Update.Stagger": [2 * SECOND],
    "task.Resources.SecretsMB": [2, 4],
    "group.PreventRescheduleOnLost": [False],
    "job.Stop": [True, False],
    "task.Leader": [True, False],
    "task.DispatchPayload": [None, {"File": "payload"}],
    "task.Identity": [None, {"File": True}, {"File": True, "Filepath": "local/jwt"}],
    "task.Identities": [None, [{"Name": "i", "Audience": ["a"], "File": True, "TTL": 3600 * SECOND, "ChangeMode": "noop"}]],
    "task.Artifacts": [
        None, [{"GetterSource": "${meta.files}/note.txt", "GetterMode": "file", "RelativeDest": "local/note", "Chown": True}],
        [{"GetterSource": "${meta.files}/app.zip", "GetterOptions": {"archive": "false"}, "GetterHeaders": {"A": "b"}, "GetterInsecure": True}],
    ],
    "job.Datacenters": [["dc1"], ["dc*"], ["*", "other"]],
    "job.Constraints": _MET,
    "job.Affinities": _LIKES,
    "job.Spreads": _SPREADS,
    "group.Count": [0, 1, 1, 2, 3],
    "group.Meta": _METAS,
    "group.Constraints": [*_MET, [_condition("", "distinct_hosts")], [_condition("${meta.rack}", "=", "r9")]],
    "group.Affinities": _LIKES,
    "group.Spreads": _SPREADS,
    "group.Scaling": [None, {"Max": 2}, {"Max": 3, "Enabled": False, "Policy": {"a": 1}}, {"Min": 1, "Max": 3}, {"Min": 2, "Max": 2}],
    "group.EphemeralDisk": [None, {"SizeMB": 200}],
    "group.ShutdownDelay": [None, SECOND // 10],
    "group.Networks": [None, [{"DynamicPorts": [{"Label": "http"}]}], [{"DynamicPorts": [{"Label": "p", "To": 80}]}]],
    "group.Services": [None, *([_service(Tags=[text])] for text in _TEXTS if text), [_service(
        Address="127.0.0.2", PortLabel="80", CanaryTags=["c"], Meta={"a": "b"}, CanaryMeta={"a": "c"}, OnUpdate="ignore",
        EnableTagOverride=True, TaggedAddresses={"a": "127.0.0.3"}, Weights={"Passing": 2, "Warning": 1},
    )], [_service(Address="127.0.0.1", PortLabel="1", Checks=[{
        "Name": "c", "Type": "http", "Protocol": "http", "Path": "/", "Method": "POST", "Body": "b", "Header": {"A": ["b"]},
        "Interval": 9 * SECOND, "Timeout": SECOND, "OnUpdate": "ignore", "Notes": "n", "TLSSkipVerify": True,
    }])]],
    "group.RestartPolicy.Attempts": [0, 1, 2],
    "group.Update.MaxParallel": [0, 1, 2],
    "group.Update.Canary": [0, 1, 1],
    "group.Update.AutoPromote": [False, True],
    "group.Update.AutoRevert": [False, True],
    "task.Meta": _METAS,
    "task.Env": [None, {}, *({key: text} for key in ("X_A", "X_a.b") for text in _TEXTS), {"X_M": "${NOMAD_META_k}"}],
    "task.User": ["", "nobody"],
    "task.KillSignal": ["", "SIGTERM", "SIGQUIT", "SIGUSR2"],
    "task.KillTimeout": [20 * SECOND, 25 * SECOND],
    "task.ShutdownDelay": [0, SECOND // 10],
    "task.LogConfig.MaxFiles": [2, 5],
    "task.LogConfig.MaxFileSizeMB": [1, 3],
    "task.LogConfig.Disabled": [True, False],
    "task.Resources.CPU": [10, 20],
    "task.Resources.MemoryMB": [16, 32],
    "task.RestartPolicy": [None, {"Attempts": 1}, {"RenderTemplates": True}],
    "task.Constraints": _MET,
    "task.Affinities": _LIKES,
    "task.Actions": [None, [{"Name": "act", "Command": "/bin/true"}]],
    "task.Services": [None, [_service(Name="own", Tags=["${NOMAD_TASK_NAME}", "${X_T}"])]],
    "task.Templates": [
        None, [_template(ChangeMode="signal")], [_template(ChangeMode="signal", ChangeSignal="SIGUSR1")],
        [_template(EmbeddedTmpl="[[ 1 ]]", LeftDelim="[[", RightDelim="]]", Perms="755", Uid=1, Gid=1, ErrMissingKey=True, Once=True)],
        [_template(ChangeMode="script", Splay=SECOND, ChangeScript={"Command": "/bin/true", "Args": ["a"], "Timeout": SECOND, "FailOnError": True})],
        [_template(EmbeddedTmpl='{{ env "NOMAD_ALLOC_INDEX" }} {{ env "meta.rack" }} {{ env "NOMAD_META_k" }}')],
        [_template(DestPath="${NOMAD_TASK_DIR}/file", EmbeddedTmpl='X_T={{ env "node.datacenter" }}', Envvars=True)],
    ],
    "task.Config.args.2": [
        "", "${NOMAD_ALLOC_INDEX}", "${node.datacenter}-${attr.kernel.name}", "$${KEPT} $1", '${env["NOMAD_DC"]}',
        "${node.meta.rack}", 8080, 0.5, True,
    ],
}  # fmt: skip
"""Values that are valid in most jobs, by their place."""

MISTAKES = {
    "job.Priority": [101, -1],
    "job.Type": ["cron"],
    "job.Datacenters": [[""]],
    "job.NodePool": ["none"],
    "job.Periodic": [{"Spec": "never", "SpecType": "cron"}],
    "job.ParameterizedJob": [{"Payload": "maybe"}, {"MetaRequired": ["a"], "MetaOptional": ["a"]}],
    "job.Constraints": [
        [_condition("${meta.rack}", "~", "r")], [_condition("${meta.rack}", "regexp", "(")], [_condition("", "=", "x")],
        [_condition("${meta.rack}", "version", "new")], [_condition("${meta.rack}", "is_set", "x")],
        [_condition("${rack}", "=", "x")], [_condition("${meta.rack}", "=")], [_condition("${meta.rack}", "distinct_property", "0")],
    ],
    "job.Affinities": [[{**_condition("${meta.rack}", "=", "r"), "Weight": 101}], [{**_condition("${meta.rack}", "is_set"), "Weight": 1}]],
    "job.Spreads": [[{"Attribute": "", "Weight": 1}], [{"Attribute": "a", "SpreadTarget": [{"Value": "a", "Percent": 101}]}]],
    "group.Count": [-1, "two"],
    "group.Name": [""],
    "group.Tasks": [[]],
    "group.Scaling": [{"Min": 1}, {"Min": 5, "Max": 4}, {"Min": 7, "Max": 9}, {"Min": -1, "Max": 9}],
    "group.EphemeralDisk": [{"SizeMB": 5}],
    "group.ShutdownDelay": [-1],
    "group.RestartPolicy": [{"Mode": "never"}, {"Attempts": 0, "Mode": "delay"}, {"Interval": SECOND}, {"Attempts": 9, "Interval": 9 * SECOND}],
    "group.ReschedulePolicy": [
        {"Unlimited": True, "Attempts": 0, "DelayFunction": "linear"}, {"Unlimited": True, "Attempts": 0, "Delay": SECOND},
        {"Unlimited": True, "Attempts": 2}, {"Unlimited": False, "Attempts": 1, "Interval": SECOND},
    ],
    "group.Migrate": [{"HealthCheck": "manual"}, {"MaxParallel": -1}, {"MinHealthyTime": 999 * SECOND}],
    "group.Update": [{"HealthCheck": "none"}, {"MaxParallel": -1}, {"Canary": -1}, {"AutoPromote": True}, {"Stagger": 0}, {"HealthyDeadline": SECOND}],
    "group.Networks": [
        [{"DynamicPorts": [{"Label": "a"}, {"Label": "a"}]}], [{"ReservedPorts": [{"Label": "a", "Value": 70_000}]}],
        [{"DynamicPorts": [{"Label": "a", "To": -2}]}],
    ],
    "group.Services": [
        [_service(Name="a_b")], [_service(Provider="dns")], [_service(), _service()], [_service(OnUpdate="never")],
        [_service(AddressMode="guess")], _checked(Type="udp"), _checked(Interval=1), _checked(Type="http"), _checked(TaskName="none"),
        _checked(SuccessBeforePassing=2), _checked(OnUpdate="ignore_warnings"), _checked(PortLabel=""),
    ],
    "group.Volumes": [{"v": {"Name": "v", "Type": "host"}}],
    "task.Name": ["alloc", "a/b", ""],
    "task.Driver": [""],
    "task.KillTimeout": [-1],
    "task.ShutdownDelay": [-1],
    "task.LogConfig": [{"MaxFiles": 0}, {"MaxFileSizeMB": 500}],
    "task.Resources": [{"MemoryMB": 5}, {"CPU": -1}, {"DiskMB": 5}, {"MemoryMB": 64, "MemoryMaxMB": 32}, {"SecretsMB": 999}],
    "task.Constraints": [[_condition("", "distinct_hosts")]],
    "task.Lifecycle": [{"Hook": "later"}],
    "task.Services": [[_service(PortLabel="none")]],
    "task.VolumeMounts": [[{"Volume": "none", "Destination": "/v"}]],
    "task.DispatchPayload": [{"File": "../../../f"}],
    "task.Artifacts": [[{"GetterSource": ""}], [{"GetterSource": "s", "GetterMode": "all"}], [{"GetterSource": "s", "RelativeDest": "../../x"}]],
    "task.Templates": [
        [_template(DestPath="../../x")], [_template(ChangeMode="reload")], [_template(Perms="rwx")],
        [_template(), _template()], [_template(Splay=-1)], [_template(ChangeMode="script")], [_template(EmbeddedTmpl="")],
        [_template(ChangeMode="signal", ChangeSignal="SIGHUP", Envvars=True)],
    ],
}  # fmt: skip
"""Values that Nomad refuses."""


def sequence(seed):
    """Return the steps of *seed*. Its jobs' ids begin with `sSEED-`."""
    rng = random.Random(seed)
    job = _first_job(rng, seed)
    notes = [_change(rng, job, CHANGES) for _ in range(rng.randint(0, 3))]
    steps = [Step("run", {"job": copy.deepcopy(job)}, f"{job['Type']}: {'; '.join(notes)}")]
    for _ in range(rng.randint(4, 7)):
        draw = rng.random()
        if draw < 0.4:
            note = "; ".join(_change(rng, job, CHANGES) for _ in range(rng.choice([1, 1, 2])))
            flags = {rng.choice(["PreserveCounts", "PreserveResources"]): True} if rng.random() < 0.2 else {}
            steps.append(Step("run", {"job": copy.deepcopy(job), **flags}, note))
        elif draw < 0.55:
            wrong = copy.deepcopy(job)
            steps.append(Step("run", {"job": wrong}, _change(rng, wrong, MISTAKES)))
        elif draw < 0.6:
            steps.append(_other_kind(rng, job))
        else:
            steps.append(_command(rng, job))
    return steps + _rivalry(rng, job)


def _other_kind(rng, job):
    """Return the step that submits a valid job of another kind under the id of *job*."""
    periodic = {
        "Specs": ["0 3 29 2 *"],
        "SpecType": "cron",
        "Enabled": True,
        "TimeZone": "UTC",
        "ProhibitOverlap": True,
    }
    kinds = [{"Type": each} for each in ("service", "batch", "system", "sysbatch") if each != job["Type"]]
    kinds += [{"Type": "batch", "Periodic": periodic}, {"Type": "batch", "ParameterizedJob": None if "ParameterizedJob" in job else {}}]  # fmt: skip
    kind = rng.choice(kinds)
    return Step("run", {"job": {"ID": job["ID"], "TaskGroups": [_group(rng, "g", kind["Type"])], **kind}}, str(kind))


def invalid_jobs():
    """Yield a service job for each of `MISTAKES`, with a note that names the mistake."""
    rng = random.Random(0)
    for place, values in MISTAKES.items():
        for value in values:
            job = {"ID": "wrong", "Type": "service", "TaskGroups": [_group(rng, "g", "service")]}
            yield job, _change(rng, job, {place: [value]})


def _rivalry(rng, job):
    """Return the steps of a system job that needs the job's static port. Before other steps, the two would race for it."""
    networks = job["TaskGroups"][0].get("Networks") or [{}]
    if "ReservedPorts" not in networks[0]:
        return []
    group = {"Name": "g", "Tasks": [_task("t", "wait")], "Networks": networks}
    rival = {
        "ID": job["ID"].replace("main", "rival"),
        "Type": "system",
        "Priority": rng.choice([55, 80, 80]),
        "TaskGroups": [group],
    }
    return [
        Step("run", {"job": rival}, f"a system job of priority {rival['Priority']} with the same port"),
        Step("stop_rival"),
    ]


def _task(name, behaviour, **fields):
    # Without logs, Nomad starts one process less for each task.
    return {
        "Name": name, "Driver": "raw_exec", "Config": {"command": "/bin/sh", "args": [SCRIPT, behaviour, ""]},
        "Resources": {"CPU": 10, "MemoryMB": 16}, "LogConfig": {"Disabled": True}, "KillTimeout": 20 * SECOND, **fields,
    }  # fmt: skip


def _first_job(rng, seed):
    kind = rng.choices(["service", "batch", "system", "sysbatch"], [10, 5, 3, 2])[0]
    groups = [_group(rng, name, kind) for name in ("g", "h")[: rng.choice([1] * 7 + [2])]]
    job = {"ID": f"s{seed}-main", "Type": kind, "TaskGroups": groups}
    if kind == "batch" and rng.random() < 0.3:
        job["ParameterizedJob"] = {
            "MetaOptional": ["k", "size"],
            "MetaRequired": [],
            "Payload": rng.choice(["optional", "forbidden"]),
        }
    elif rng.random() < 0.03:
        groups[0] |= {
            "Count": 1,
            "Networks": [
                {"ReservedPorts": [{"Label": "fixed", "Value": 10_000 + seed % 10_000, "HostNetwork": "private"}]}
            ],
        }
    return job


def _group(rng, name, kind):
    ends = ["0", "0", "3", "wait"] if kind.endswith("batch") else ["wait", "wait", "daemon"]
    tasks = [_task("t", rng.choice(ends))]
    if tasks[0]["Config"]["args"][1] == "wait" and rng.random() < 0.3:
        hook, behaviour = rng.choice([("prestart", "0"), ("prestart", "wait"), ("poststart", "0"), ("poststop", "0")])
        tasks.append(_task("u", behaviour, Lifecycle={"Hook": hook, "Sidecar": behaviour == "wait"}))
    group = {
        "Name": name, "Count": 1 if kind.startswith("sys") else rng.choice([1, 1, 2]), "Tasks": tasks,
        "RestartPolicy": {"Attempts": rng.choice([0, 1]), "Delay": SECOND // 10, "Interval": 3600 * SECOND, "Mode": "fail"},
    }  # fmt: skip
    if kind in {"service", "system"}:
        group["Update"] = {"MinHealthyTime": SECOND // 10, "Stagger": SECOND}
    if kind in {"service", "batch"}:
        group["ReschedulePolicy"] = {
            "Attempts": rng.choice([0, 0, 1]), "Unlimited": False, "Interval": 3600 * SECOND, "Delay": 5 * SECOND,
            "DelayFunction": "constant",
        }  # fmt: skip
    return group


def _change(rng, job, table):
    """Set one place in *job* to a value of *table*; return what was set."""
    place = rng.choice([each for each in table if table is not CHANGES or _fits(each, job["Type"])])
    value = copy.deepcopy(rng.choice(table[place]))
    group = rng.choice(job["TaskGroups"])
    root, *path, last = place.split(".")
    holder = {"job": job, "group": group, "task": rng.choice(group["Tasks"])}[root]
    for key in path:
        holder = holder[key]
    holder[int(last) if last.isdigit() else last] = value
    return f"{place} = {value!r}"


def _fits(place, kind):
    """Return whether jobs of *kind* have *place*. With one that they lack, every later step would be refused."""
    if "Reschedule" in place:
        return not kind.startswith("sys")
    if "Update" in place or "Migrate" in place:
        return kind == "service"
    return not kind.startswith("sys") or not place.endswith(("Affinities", "Spreads", "Count", "Scaling"))


def _command(rng, job):
    group, last = rng.choice(job["TaskGroups"])["Name"], rng.random() < 0.5
    if "ParameterizedJob" in job and rng.random() < 0.6:
        return Step("dispatch", {"meta": rng.choice([{}, {"k": "${NOMAD_DC}"}, {"size": "9"}, {"other": "1"}])})
    if len(job["TaskGroups"][0]["Tasks"]) > 1 and rng.random() < 0.3:
        return Step("restart", {"last": False, "task": "", "all_tasks": True})
    return rng.choice([
        Step("scale", {"group": group, "count": rng.randint(0, 3)}),
        Step("scale", {"group": group, "count": rng.choice([-1, 1, 2, None, None])}),
        Step("revert", {"version": rng.randint(0, 2)}),
        Step("stop", {"purge": rng.random() < 0.3}),
        Step("evaluate"),
        Step("promote"),
        Step("signal", {"last": last, "name": rng.choice(["SIGHUP", "SIGUSR1"]), "task": rng.choice(["t", "t", "", "none"])}),
        Step("signal", {"last": last, "name": rng.choice(["SIGKILL", "SIGTERM", "SIGNONE"])}),
        Step("restart", {"last": last, "task": rng.choice(["", "t", "t", "none"])}),
        Step("restart", {"last": last, "task": "", "all_tasks": True}),
        Step("stop_allocation", {"last": last, "query": rng.choice(["", "", "?no_shutdown_delay=false", "?no_shutdown_delay=true"])}),
    ])  # fmt: skip

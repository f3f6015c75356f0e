"""Builds two Nomad jobs: one for the whole monitoring stack, and one for `serve` alone.

Both must keep paging without a leader, so a running allocation must not depend on the servers. That rules out:

- A template that reads a variable or a service. It kills its task once its retries are used up, and so fails the
  allocation. This includes a prestart task that has finished: Nomad keeps watching its templates.
- Services and checks. A restart of the allocation waits for their registration.
- An identity with a `ttl`. The default identity is signed with the allocation and never expires.
- `restart { mode = "fail" }`. No server would replace the allocation.

Source: Nomad, client/allocrunner/taskrunner and client/widmgr.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from alert_rules.notifications.routes import PEER_WAIT_SECONDS, start_delay
from compose.install.builder import carried
from compose.install.builder.carried import SECRETS, TOKEN_ITEM, Carried
from compose.install.builder.hcl import Block, Code, Lines, interpolated
from compose.install.builder.nomad_templates import literal
from compose.settings.deploy import ALERTMANAGER, GRAFANA, PROMETHEUS, SERVE, DeploySettings, Driver, Program
from compose.settings.file import Settings
from telemetry.apis.job_login import FILE_VARIABLE, USER
from telemetry.shared.address import join_host_port
from telemetry.shared.commands import UNKNOWN_ADDRESS, UNKNOWN_REGION, Place, command

JOB, SERVE_JOB = "outrider", "outrider-serve"
GROUP, PREPARE, FORGET = "monitoring", "prepare", "forget"
MARK = {"managed_by": "outrider"}
"""Marks our job in its `meta`. `outrider deploy` never changes a job without this mark."""
CONFIG = "/alloc/config"
"""Where the first task writes the generated files."""
GRAFANA_PASSWORD = ".grafana-admin"  # noqa: S105, a file's name
RENDERED = "variables"
"""On Outrider's agent, the variable items are rendered to this file in the first task's `secrets`."""
WEB_FILE = ".web.yml"
"""A file in the secrets folder that configures login and TLS for Prometheus and Alertmanager."""
GOSSIP_FILE = ".gossip.yml"
"""A file in the secrets folder that configures mutual TLS between the Alertmanagers."""
GOSSIP_TLS_FLAG = f"--cluster.tls-config={SECRETS}/{GOSSIP_FILE}"
FOLLOW = "OUTRIDER_FOLLOW"
STAMP = "reload"
"""Prometheus and Alertmanager reload when this generated file changes. `serve` watches its own files."""

_PRIORITY = 80
"""Above the default of 50, so that ordinary jobs cannot preempt it."""
_SETTLED = "90s"
"""Time until a new copy can page, given Alertmanager's start delay of up to 70 s. Only then may the other copy stop."""
_RELOADING = (
    f"seen=$(cat {CONFIG}/{STAMP}); while sleep 1 && kill -0 $$; do now=$(cat {CONFIG}/{STAMP});"
    ' test "$now" = "$seen" || kill -HUP $$; seen=$now; done & exec "$0" "$@"'
)
"""A shell wrapper that sends SIGHUP to its program when the stamp file changes.

It is needed because tasks cannot signal each other. Prometheus's reload endpoint is no alternative: enabling it also
enables the quit endpoint.
"""
_GRAFANA_SCRIPT = 'exec "$0" server --homepath "$(dirname "$(readlink -f "$(command -v "$0")")")/.."'


def variable_paths(job: str) -> tuple[str, str]:
    """Return the paths of the variable that `outrider deploy` writes and the operator's variable, which overrides it."""
    return f"nomad/jobs/{job}/{GROUP}/{PREPARE}", f"nomad/jobs/{job}"


def job_files(settings: Settings) -> dict[str, str]:
    """Return the job files that *settings* allow, by their names in the output folder."""
    files = {}
    if settings.source and not settings.rules.has_existing_receivers:
        files[f"jobs/{JOB}.nomad.hcl"] = monitoring_job(carried.for_monitoring(settings), settings.deploy)
    if settings.source and settings.serve is not None:
        files[f"jobs/{SERVE_JOB}.nomad.hcl"] = serve_job(settings)
    return files


def monitoring_job(inside: Carried, deploy: DeploySettings) -> str:
    """Return the job with all programs."""
    password = f"{SECRETS}/{inside.item_of(deploy.password_file)}" if deploy.password_file else ""
    tasks = {
        SERVE.name: _serve(inside, deploy, interpolated("--listen=${NOMAD_ADDR_serve}"), password),
        PROMETHEUS.name: _prometheus(deploy),
        ALERTMANAGER.name: _alertmanager(deploy),
        GRAFANA.name: _grafana(deploy, inside, password),
    }
    client = _variable(
        "client",
        ",".join(deploy.clients) if deploy.addresses else deploy.client,
        "Name of the client; for two copies, both names with a comma. If empty, Nomad chooses.",
    )
    retention = _variable("retention", deploy.retention, "How long Prometheus keeps samples.")
    return _file(JOB, inside, deploy, (client, retention), tuple(tasks[each.name] for each in deploy.programs))


def serve_job(settings: Settings) -> str:
    """Return the job with `serve` alone, which listens where outrider.yaml says."""
    assert settings.serve is not None
    own = next(each for each in settings.deploy.programs if each.name == SERVE.name)
    # Two jobs on one volume would delete each other's secrets.
    deploy = replace(settings.deploy, programs=(replace(own, port=settings.serve.port),), volume="", addresses=())
    client = _variable("client", deploy.client or None, f"Name of the client at {settings.serve.addresses[0]}.")
    listen = _variable("listen", "", "The only host to listen on. If empty, `serve.address` and loopback apply.")
    inside = carried.for_serve(settings.source, deploy)
    task = _serve(inside, deploy, Code('var.listen == "" ? "--listen=" : "--listen=${var.listen}:${var.serve_port}"'))
    return _file(SERVE_JOB, inside, deploy, (client, listen), (task,))


def _file(
    name: str, inside: Carried, deploy: DeploySettings, variables: tuple[Block, ...], tasks: tuple[Block, ...]
) -> str:
    data = Block("locals", {"data": Code('var.volume == "" ? "/alloc/data" : "/data"')})
    on_client = {"attribute": interpolated("${node.unique.name}"), "value": Code("var.client")}
    on_client |= {"operator": Code('"set_contains_any"')} if deploy.addresses else {}
    job = Block(
        f'job "{name}"',
        {
            "namespace": Code("var.namespace"),
            "datacenters": ["*"],
            "node_pool": Code("var.node_pool"),
            "priority": _PRIORITY,
        },
        (
            Block("meta", MARK),
            _if_set("constraint", "client", on_client),
            _group(deploy, (_prepare(name, inside, deploy), _wait(deploy), *tasks, _forget(deploy))),
        ),
    )
    head = "".join(f"# {line}".rstrip() + "\n" for line in _instructions(name, inside, deploy))
    return head + "".join(f"\n{block}\n" for block in (*variables, *_variables(deploy), data, job))


def _instructions(name: str, inside: Carried, deploy: DeploySettings) -> Iterator[str]:
    yield (
        "Generated by `outrider build`. To change this job, edit outrider.yaml or set the variables below. Manual:"
        " docs/start/deploy.md"
    )
    yield ""
    namespace = deploy.namespace if deploy.namespace.replace("-", "").isalnum() else "NAMESPACE"
    # The job can run in any cluster and region, so the reader chooses the place.
    anywhere = Place()
    yield f"Replace {UNKNOWN_ADDRESS} and {UNKNOWN_REGION} with the place where the job should run."
    if deploy.has_identity and not inside.has_own_tokens:
        task = ("-namespace", namespace, "-job", name, "-group", GROUP, "-task", SERVE.name)
        apply_policy = command(anywhere, "nomad acl policy apply", *task, f"{name}-job", "../policy.hcl")
        yield f"  {apply_policy}    # only with ACLs"
    if inside.items:
        items = [f"{item}=@FILE" for item in inside.items]
        yield "  " + command(anywhere, "nomad var put", "-namespace", namespace, variable_paths(name)[1], *items)
    client = () if deploy.addresses else ("-var", "client=NAME")
    yield "  " + command(anywhere, "nomad job run", *client, f"{name}.nomad.hcl")
    yield ""
    yield (
        "Do not add any service, check or template that needs the Nomad servers. With such a block, Nomad can stall or"
        " kill this job's tasks while the cluster has no leader."
    )


def _variables(deploy: DeploySettings) -> Iterator[Block]:
    yield _variable("namespace", deploy.namespace, "The job's namespace.")
    yield _variable("node_pool", deploy.node_pool, "The node pool of the client.")
    yield _variable(
        "volume",
        deploy.volume,
        "A host volume that the user `nobody` can write to. If this value is empty, the job uses a sticky ephemeral"
        " disk.",
    )
    yield _variable(
        "host_network",
        deploy.host_network,
        "The name of a host network on the client. The job opens its ports on this network.",
    )
    yield _variable("revision", "", "Nomad replaces the allocations whenever this value changes.")
    for each in deploy.programs:
        if deploy.driver is Driver.DOCKER:
            yield _variable(f"{each.name}_image", each.image)
        else:
            yield _variable(f"{each.name}_program", each.program)
        yield _variable(f"{each.name}_port", each.port)
        yield _variable(f"{each.name}_cpu", each.cpu_mhz)
        yield _variable(f"{each.name}_memory", each.memory_mb)


def _variable(name: str, default: str | int | None, description: str = "") -> Block:
    kind = Code("number" if isinstance(default, int) else "string")
    values = {"description": description or None, "type": kind, "default": default}
    return Block(f'variable "{name}"', {key: value for key, value in values.items() if value is not None})


def _if_set(kind: str, variable: str, values: Mapping[str, object], label: str = "") -> Block:
    """Return a block that exists only if *variable* is not empty."""
    each = {"for_each": Code(f"compact([var.{variable}])")}
    return Block(f'dynamic "{kind}"', each | ({"labels": [label]} if label else {}), (Block("content", values),))


def _group(deploy: DeploySettings, tasks: tuple[Block, ...]) -> Block:
    ports = tuple(
        Block(
            f'port "{each.name}"', {"static": Code(f"var.{each.name}_port"), "host_network": Code("var.host_network")}
        )
        for each in deploy.programs
    )
    restart = {"attempts": 10, "interval": "1m", "delay": "2s", "mode": "delay"}
    update = {"health_check": "task_states", "healthy_deadline": "10m", "progress_deadline": "11m", "auto_revert": True}
    pair: tuple[Block, ...] = ()
    if deploy.addresses:
        ports += (Block('port "gossip"', {"static": deploy.gossip_port, "host_network": Code("var.host_network")}),)
        in_turn = {"max_parallel": 1, "health_check": "task_states", "min_healthy_time": _SETTLED}
        update |= in_turn
        pair = Block("constraint", {"operator": "distinct_hosts", "value": "true"}), Block("migrate", in_turn)
    return Block(
        f'group "{GROUP}"',
        {"count": 2} if pair else {},
        blocks=(
            *pair,
            Block("network", blocks=ports),
            _if_set("volume", "volume", {"type": "host", "source": Code("var.volume")}, label="data"),
            Block("ephemeral_disk", {"sticky": Code('var.volume == ""')}),
            Block(
                "restart",
                restart,
                comment="The tasks restart without limit, because Nomad cannot replace a failed allocation while the"
                " cluster has no leader.",
            ),
            Block("update", update),
            *tasks,
        ),
    )


def _task(
    name: str, deploy: DeploySettings, program: Program, words: list[object], *more: Block, script: str = ""
) -> Block:
    """Return a task that runs *program* with *words*, or a shell *script* that gets the program as $0."""
    config: dict[str, object]
    if deploy.driver is Driver.DOCKER:
        config = {"image": Code(f"var.{program.name}_image"), "network_mode": "host", "cap_drop": ["all"]}
        if script:
            config["entrypoint"] = ["/bin/sh", "-c", script, program.program]
    elif script:
        config = {"command": "/bin/sh"}
        words = ["-c", script, Code(f"var.{program.name}_program"), *words]
    else:
        config = {"command": Code(f"var.{program.name}_program")}
    resources = {"cpu": Code(f"var.{name}_cpu"), "memory": Code(f"var.{name}_memory")}
    return Block(
        f'task "{name}"',
        {"driver": deploy.driver.value, "user": "nobody"},
        (
            Block("config", config | ({"args": words} if words else {})),
            *more,
            _if_set("volume_mount", "volume", {"volume": "data", "destination": "/data"}),
            Block("resources", resources if name == program.name else {"cpu": 200, "memory": deploy.helper_mb}),
            Block("logs", {"max_files": 3}),
        ),
    )


def _prepare(job: str, inside: Carried, deploy: DeploySettings) -> Block:
    words = ["deploy", PREPARE, interpolated("--data=${local.data}"), *inside.items]
    blocks = [
        Block("lifecycle", {"hook": "prestart", "sidecar": True}),
        Block("env", {"REVISION": Code("var.revision"), FOLLOW: "true"}),
        Block("template", {"destination": "local/outrider.yaml", "data": Lines(literal(inside.text))}),
    ]
    paths = " ".join(variable_paths(job))
    items = Lines(
        '{{ if env "attr.outrider.version" }}items\n'
        f'{{{{ range $path := split " " "{paths}" }}}}{{{{ if nomadVarExists $path }}}}\n'
        "{{ range $name, $item := nomadVar $path }}{{ base64Encode $name }} {{ base64Encode $item.Value }}\n"
        "{{ end }}{{ end }}{{ end }}{{ end }}\n"
    )
    values = {"destination": f"secrets/{RENDERED}", "change_mode": "noop", "data": items}
    why = (
        "On a Nomad client, the task reads its variables from the Task API, and this template renders"
        " an empty file. Outrider's own agent has no Task API. On Outrider's agent, this template passes"
        " the variables to the task."
    )
    blocks += [Block("identity", {"file": True}), Block("template", values, comment=why)]
    task = _task(PREPARE, deploy, SERVE, words, *blocks)
    return replace(
        task,
        comment="This task saves the secrets and builds the configuration for the other tasks, again after each change.",
    )


def _wait(deploy: DeploySettings) -> Block:
    script = f"until test -d {SECRETS}; do sleep 1; done"
    task = _task("wait", deploy, SERVE, [], Block("lifecycle", {"hook": "prestart"}), script=script)
    return replace(task, comment="The programs start when their configuration is complete.")


def _forget(deploy: DeploySettings) -> Block:
    folder = interpolated("${local.data}/secrets/${NOMAD_ALLOC_ID}")
    blocks = Block("lifecycle", {"hook": "poststop"}), Block("restart", {"attempts": 0, "mode": "fail"})
    task = _task(FORGET, deploy, SERVE, [folder], *blocks, script='rm -rf "$1"')
    return replace(
        task,
        comment="This task deletes the secrets. Otherwise the secrets would stay on disk after the allocation stops.",
    )


def _serve(inside: Carried, deploy: DeploySettings, listen: Code, password: str = "") -> Block:
    token = "/secrets/nomad_token" if deploy.has_identity else f"{SECRETS}/{TOKEN_ITEM}"
    state = interpolated("--state-dir=${local.data}/serve")
    words: list[object] = ["serve", f"--file={CONFIG}/outrider.yaml", listen]
    blocks = []
    if not inside.has_own_tokens:
        words.append(f"--token-file={token}")
        if deploy.has_identity:
            blocks.append(Block("identity", {"file": True}))
    words.append(state)
    blocks += [Block("env", {FILE_VARIABLE: password})] if password else []
    return _task(SERVE.name, deploy, SERVE, words, *blocks)


def _web(program: Program, deploy: DeploySettings) -> Iterator[object]:
    address = f"${{NOMAD_ADDR_{program.name}}}"
    yield interpolated(f"--web.listen-address={address}")
    yield interpolated(f"--web.external-url={deploy.scheme(program.name)}://{address}/")
    if deploy.password_file or deploy.cert_file:
        yield f"--web.config.file={SECRETS}/{WEB_FILE}"


def _gossip(deploy: DeploySettings) -> Iterator[object]:
    if not deploy.addresses:
        yield "--cluster.listen-address="
        return
    yield from (interpolated(f"--cluster.{use}-address=${{NOMAD_ADDR_gossip}}") for use in ("listen", "advertise"))
    yield from (f"--cluster.peer={join_host_port(each, deploy.gossip_port)}" for each in deploy.addresses)
    yield f"--cluster.peer-timeout={PEER_WAIT_SECONDS:g}s"
    if deploy.has_gossip_tls:
        yield GOSSIP_TLS_FLAG


def _heap_limit(program: Program) -> dict[str, Code]:
    """Make Go collect garbage at 700 of each 1,024 KiB that the task may use. Prometheus sets its own limit."""
    return {"GOMEMLIMIT": interpolated(f"${{var.{program.name}_memory * 700}}KiB")}


def _prometheus(deploy: DeploySettings) -> Block:
    words = [
        f"--config.file={CONFIG}/prometheus.yml",
        interpolated("--storage.tsdb.path=${local.data}/prometheus"),
        interpolated("--storage.tsdb.retention.time=${var.retention}"),
        f"--storage.tsdb.retention.size={deploy.retention_gb}GB",
        *_web(PROMETHEUS, deploy),
    ]
    return _task(PROMETHEUS.name, deploy, PROMETHEUS, words, script=_RELOADING)


def _alertmanager(deploy: DeploySettings) -> Block:
    words = [
        f"--config.file={CONFIG}/alertmanager.yml",
        interpolated("--storage.path=${local.data}/alertmanager"),
        # The default of 15 minutes loses new silences in a crash.
        "--data.maintenance-interval=1m",
        *_gossip(deploy),
        *_web(ALERTMANAGER, deploy),
    ]
    env = Block("env", {"NFLOG": interpolated("${local.data}/alertmanager/nflog")} | _heap_limit(ALERTMANAGER))
    delay = start_delay(has_serve=True)
    flag, _, _ = delay.partition("=")
    script = f'{_RELOADING} $(test -s "$NFLOG" && "$0" --help 2>&1 | grep -q -e {flag} && echo {delay})'
    task = _task(ALERTMANAGER.name, deploy, ALERTMANAGER, words, env, script=script)
    why = (
        "After a restart, Alertmanager waits until the open pages have been sent again. Otherwise, Alertmanager "
        "could resolve an open page by mistake."
    )
    return replace(task, comment=why)


def _grafana(deploy: DeploySettings, inside: Carried, password: str) -> Block:
    env = {
        "GF_SERVER_HTTP_ADDR": interpolated("${NOMAD_IP_grafana}"),
        "GF_SERVER_HTTP_PORT": interpolated("${NOMAD_PORT_grafana}"),
        "GF_SERVER_ROOT_URL": interpolated(deploy.scheme(GRAFANA.name) + "://${NOMAD_ADDR_grafana}/"),
        "GF_PATHS_PROVISIONING": f"{CONFIG}/provisioning",
        "GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH": f"{CONFIG}/dashboards/outrider-cluster.json",
        "GF_SECURITY_ADMIN_PASSWORD": f"$__file{{{password or f'{SECRETS}/{GRAFANA_PASSWORD}'}}}",
        "GF_ANALYTICS_REPORTING_ENABLED": "false",
        "GF_ANALYTICS_CHECK_FOR_UPDATES": "false",
        "GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES": "false",
        "GF_PLUGINS_PREINSTALL_DISABLED": "true",
    }
    anonymous = {
        "GF_AUTH_ANONYMOUS_ENABLED": "true",
        "GF_AUTH_DISABLE_LOGIN_FORM": "true",
        "GF_AUTH_BASIC_ENABLED": "false",
    }
    env |= {"GF_SECURITY_ADMIN_USER": USER} if password else anonymous
    if deploy.cert_file:
        env |= {
            "GF_SERVER_PROTOCOL": "https",
            "GF_SERVER_CERT_FILE": f"{SECRETS}/{inside.item_of(deploy.cert_file)}",
            "GF_SERVER_CERT_KEY": f"{SECRETS}/{inside.item_of(deploy.key_file)}",
            "GF_SERVER_CERTS_WATCH_INTERVAL": "1m",
        }
    script = _GRAFANA_SCRIPT if deploy.driver is Driver.EXEC else ""
    if script:
        # Only the exec driver needs these paths. The Docker image has folders that every user may write.
        env |= {"GF_PATHS_DATA": "/alloc/tmp", "GF_PATHS_PLUGINS": "/alloc/tmp/plugins", "GF_LOG_MODE": "console"}
    task = _task(GRAFANA.name, deploy, GRAFANA, [], Block("env", env | _heap_limit(GRAFANA)), script=script)
    return replace(
        task,
        comment="Grafana keeps no data: its dashboards are provisioned, and only a new database takes a new password.",
    )

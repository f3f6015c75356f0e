from dataclasses import replace
from pathlib import Path

import pytest

from agent.client.settings import settings_of
from agent.config.addresses import Host, client_servers, lists_all_servers
from agent.config.load import AgentFlags, LoadedConfig, load, server_addresses, this_host
from agent.consensus.engine_parts import Compaction
from agent.errors import ConfigError

DATA = Path(__file__).parent / "data"
HOST = Host("host-1", 4, lambda: (("eth0", "10.1.2.3"), ("eth1", "93.184.216.34"), ("lo", "127.0.0.1")))

LONE_SERVER = 'data_dir = "/d"\nserver {\n  enabled = true\n  bootstrap_expect = 1\n}\n'
CLIENT = 'data_dir = "/d"\nclient {\n  enabled = true\n  servers = ["10.0.0.1"]\n}\n'


def load_text(
    tmp_path: Path, *texts: str, flags: AgentFlags | None = None, environ: dict[str, str] | None = None
) -> LoadedConfig:
    """Load each text as a file of its own, in order."""
    for number, text in enumerate(texts):
        (tmp_path / f"{number}.hcl").write_text(text, encoding="utf-8")
    paths = [tmp_path / f"{number}.hcl" for number in range(len(texts))]
    return load(paths, flags or AgentFlags(), environ or {}, HOST)


def error_of(
    tmp_path: Path, *texts: str, flags: AgentFlags | None = None, environ: dict[str, str] | None = None
) -> str:
    """Return the message that loading ends in, with file names shortened."""
    with pytest.raises(ConfigError) as raised:
        load_text(tmp_path, *texts, flags=flags, environ=environ)
    return str(raised.value).replace(f"{tmp_path}/", "")


def test_a_client_opens_only_the_directories_that_it_names(tmp_path):
    """None by default; a relative one is refused."""
    block = 'client {{ secrets_tmpfs = false artifact {{ local_dirs = ["{}"] }} }}'
    usual, changed = (
        settings_of(load_text(tmp_path, CLIENT, *more).config, tmp_path) for more in ([], [block.format("/srv")])
    )

    assert [((), True), (("/srv",), False)] == [
        (each.artifact.local_dirs, each.secrets_tmpfs) for each in (usual, changed)
    ]
    assert 'local_dirs = "srv" must be an absolute path' in error_of(tmp_path, CLIENT, block.format("srv"))


def test_dev_mode_is_server_and_client_on_loopback():
    """-dev alone gives Nomad's development agent: both parts, loopback, raw_exec, DEBUG, Prometheus metrics."""
    loaded = load([], AgentFlags(dev=True), {}, HOST)

    config = loaded.config
    assert ((), ()) == (loaded.files, loaded.warnings)
    assert (True, True, 1) == (config.server.enabled, config.client.enabled, config.server.bootstrap_expect)
    assert ("127.0.0.1", "DEBUG", None) == (config.bind_addr, config.log_level, config.data_dir)
    assert (True, True) == (config.raw_exec_enabled, config.telemetry.prometheus_metrics)
    assert "127.0.0.1:4648" == config.advertise.serf


def test_a_typical_production_file_loads_with_one_warning():
    """One warning lists the keys without effect, each with its file and line."""
    path = DATA / "production-server.hcl"

    loaded = load([path], AgentFlags(), {}, HOST)

    (warning,) = loaded.warnings
    listed = [
        part.split(" (")[0]
        for part in warning.removeprefix("these keys of Nomad have no effect in Outrider yet: ").split(", ")
    ]
    assert listed == [
        "plugin_dir",
        "log_file",
        "log_rotate_duration",
        "log_rotate_max_files",
        "enable_syslog",
        "server.raft_protocol",
        "server.default_scheduler_config",
        "server.plan_rejection_tracker",
        "limits",
        "ui",
    ]
    assert f"plugin_dir ({path}:5)" in warning
    config = loaded.config
    assert Compaction() == Compaction(config.server.raft_snapshot_threshold, config.server.raft_trailing_logs)
    assert (("127.0.0.1", "10.1.2.3"), "10.1.2.3:4646") == (config.addresses.http, config.advertise.http)
    assert (30.0, 20.0, 100.0) == (
        config.server.heartbeat_grace_seconds,
        config.server.min_heartbeat_ttl_seconds,
        config.server.max_heartbeats_per_second,
    )
    assert ("-nomad.nomad.rpc", "+nomad.nomad.rpc.request") == config.telemetry.prefix_filter


def test_a_json_client_with_lists_of_blocks_loads():
    """JSON is Nomad's form of it: a block may be an object or a list of objects, a label is a key."""
    loaded = load([DATA / "production-client.json"], AgentFlags(), {}, HOST)

    client = loaded.config.client
    assert {"rack": "r1", "disk": "ssd"} == client.meta
    assert loaded.config.raw_exec_enabled
    assert ("10.1.2.3:4647", "10.1.2.4:4647") == client_servers(loaded.config)
    assert loaded.config.client.host_volumes
    assert [False, True, False] == [
        key in loaded.warnings[0] for key in ("client.host_volume", "client.gc_max_allocs", 'plugin "docker"')
    ]


def test_files_merge_in_order_and_flags_win(tmp_path):
    """Scalars of later files replace, maps and blocks merge, lists append where Nomad's do, and flags come last."""
    first = CLIENT + 'region = "one"\nname = "n"\nclient { meta { a = "1" b = "1" } }\n'
    second = 'region = "two"\nclient { servers = ["10.0.0.2", "10.0.0.1"] meta { b = "2" } }\n'
    flags = AgentFlags(node="flag", servers=("10.0.0.3",), meta={"c": "3"})

    config = load_text(tmp_path, first, second, flags=flags).config

    assert ("two", "flag") == (config.region, config.name)
    assert ("10.0.0.1", "10.0.0.2", "10.0.0.3") == config.client.servers
    assert {"a": "1", "b": "2", "c": "3"} == config.client.meta


def test_a_later_server_join_replaces_the_list(tmp_path):
    """retry_join in server_join replaces over files; the old key directly in server appends. Both are Nomad's ways."""
    head = 'data_dir = "/d"\nserver { enabled = true bootstrap_expect = 3 }\n'
    new = 'server { server_join { retry_join = ["10.0.0.1", "10.0.0.2"] } }\n'

    replaced = load_text(tmp_path, head + 'server { server_join { retry_join = ["10.9.9.9"] } }', new).config
    appended = load_text(
        tmp_path, head + 'server { retry_join = ["10.0.0.1"] }', 'server { retry_join = ["10.0.0.2"] }'
    ).config

    assert ("10.0.0.1", "10.0.0.2") == replaced.server.server_join.retry_join
    assert ("10.0.0.1", "10.0.0.2") == appended.server.server_join.retry_join


def test_an_empty_value_does_not_override(tmp_path):
    """false, 0 and "" of a later file change nothing, as in Nomad, and a warning says so; a few keys take them."""
    head = LONE_SERVER + 'region = "one"\nserver { num_schedulers = 3 }\ntelemetry { filter_default = true }\n'

    loaded = load_text(
        tmp_path,
        head,
        'region = ""\nserver {\n  enabled = false\n  num_schedulers = 0\n}\ntelemetry { filter_default = false }\n',
    )

    config = loaded.config
    assert ("one", True) == (config.region, config.server.enabled)
    assert (0, False) == (config.server.num_schedulers, config.telemetry.filter_default)
    assert (
        '1.hcl:1: region = "" has no effect, because an empty value does not override region = "one" of 0.hcl:6.',
        "1.hcl:3: server.enabled = false has no effect, because an empty value does not override server.enabled = true of 0.hcl:3.",
    ) == tuple(warning.replace(f"{tmp_path}/", "") for warning in loaded.warnings)


def test_a_later_plugin_block_replaces_the_earlier_one(tmp_path):
    """A later block for raw_exec replaces the earlier one, so the options that it leaves out are off again."""
    on = CLIENT + 'plugin "raw_exec" { config { enabled = true } }\n'

    assert load_text(tmp_path, on).config.raw_exec_enabled
    assert not load_text(tmp_path, on, 'plugin "raw_exec" { config { no_cgroups = true } }').config.raw_exec_enabled


@pytest.mark.parametrize(
    ("options", "enabled"),
    [
        ('"driver.raw_exec.enable" = "1"', True),
        ('"driver.raw_exec.enable" = true', True),
        ('"driver.raw_exec.enable" = "0"', False),
        ('"driver.raw_exec.enable" = "1"\n"driver.denylist" = "docker, raw_exec"', False),
        ('"driver.raw_exec.enable" = "1"\n"driver.allowlist" = "docker"', False),
        ('"driver.raw_exec.enable" = "1"\n"driver.whitelist" = "docker,raw_exec"', True),
    ],
)
def test_options_enable_and_forbid_raw_exec(tmp_path, options, enabled):
    """The old option enables the driver, and the lists of drivers forbid it whatever enables it."""
    config = load_text(tmp_path, CLIENT + f"client {{\n options {{\n {options}\n }}\n}}\n").config

    assert enabled == config.raw_exec_enabled == settings_of(config, tmp_path).raw_exec_enabled


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        (
            CLIENT + 'client { options = { "fingerprint.denylist" = "env_aws" } }',
            'client.options "fingerprint.denylist"',
        ),
        (
            'data_dir = "/d"\nserver { enabled = true bootstrap_expect = 2 retry_join = ["10.0.0.9"] }',
            "server.bootstrap_expect = 2 is even: 2 servers survive no more losses than 1.",
        ),
        (
            LONE_SERVER + 'telemetry { datadog_tags = ["env:prod"] }',
            'telemetry.datadog_tags is "env:prod", but datadog_address is empty: the tags are not used.',
        ),
    ],
)
def test_a_setting_with_less_effect_than_expected_gets_a_warning(tmp_path, text, warning):
    """The agent starts, and its banner says what an option, a number of servers or a setting will not bring."""
    (said,) = load_text(tmp_path, text).warnings

    assert warning in said


@pytest.mark.parametrize("join", ['retry_join = ["10.9.9.9"]', 'server_join { retry_join = ["10.9.9.9"] }'])
def test_the_flag_retry_join_replaces_the_list_of_the_file(tmp_path, join):
    """-retry-join wins over either place where a file may list servers."""
    text = f'data_dir = "/d"\nserver {{\n enabled = true\n bootstrap_expect = 2\n {join}\n}}\n'

    config = load_text(tmp_path, text, flags=AgentFlags(retry_join=("10.0.0.2",))).config

    assert ("10.0.0.2",) == config.server.server_join.retry_join


@pytest.mark.parametrize(
    ("text", "read", "wanted"),
    [
        (
            LONE_SERVER + "server {\n enabled_schedulers = []\n raft_multiplier = 0\n}\n",
            lambda config: (config.server.enabled_schedulers, config.server.raft_multiplier),
            (("service", "batch", "system", "sysbatch"), 1),
        ),
        (
            LONE_SERVER + 'ports { http = 65535 }\nserver { min_heartbeat_ttl = "1s" }',
            lambda config: (config.ports.http, config.server.min_heartbeat_ttl_seconds),
            (65535, 1.0),
        ),
        (
            LONE_SERVER + 'advertise { rpc = "10.1.2.3:30001" raft = "10.1.2.3:30003" }',
            lambda config: (config.advertise.serf, config.advertise.rpc),
            ("10.1.2.3:4648", "10.1.2.3:30001"),
        ),
    ],
    ids=["empty values are defaults", "bounds are inclusive", "relays before rpc and raft"],
)
def test_values_at_their_limits_are_accepted(tmp_path, text, read, wanted):
    """As in Nomad, an empty list of schedulers means all, and a multiplier of 0 means 1. An advertised address need not be bound."""
    assert wanted == read(load_text(tmp_path, text).config)


def test_the_error_about_too_many_servers_says_how_to_name_this_one(tmp_path):
    """
    Where the list of a server alone names it in a way it cannot see, the message helps; of several, gossip sees who is who.
    """
    message = error_of(
        tmp_path, 'data_dir = "/d"\nserver { enabled = true bootstrap_expect = 1 retry_join = ["me.example"] }'
    )

    assert message.startswith(
        "0.hcl:2: server.bootstrap_expect = 1, but server.retry_join and this server, 10.1.2.3:4648, "
    )
    assert 'write it as 10.1.2.3:4648, as its host name "host-1" or as name = "host-1"' in message


def test_directories_are_read_in_the_order_of_names(tmp_path):
    """Only *.hcl and *.json of a directory are read, not what an editor leaves behind, nor what lies deeper."""
    (tmp_path / "deeper").mkdir()
    files = {
        "b.hcl": 'region = "b"',
        "a.json": '{"region": "a", "datacenter": "a"}',
        "z.hcl": LONE_SERVER,
        ".#z.hcl": "broken {",
        "z.hcl~": "broken {",
        "deeper/c.hcl": "broken {",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)

    loaded = load([tmp_path], AgentFlags(), {}, HOST)

    assert [tmp_path / name for name in ("a.json", "b.hcl", "z.hcl")] == list(loaded.files)
    assert ("b", "a") == (loaded.config.region, loaded.config.datacenter)


def test_the_environment_overrides_files_and_flags_override_both(tmp_path):
    """OUTRIDER_AGENT_<FLAG> overrides files and is overridden by flags; lists are separated by commas."""
    environ = {
        "OUTRIDER_AGENT_REGION": "env",
        "OUTRIDER_AGENT_NODE": "env",
        "OUTRIDER_AGENT_BOOTSTRAP_EXPECT": "2",
        "OUTRIDER_AGENT_RETRY_JOIN": "10.0.0.9, 10.1.2.3",
        "HOME": "/home/me",
    }

    config = load_text(tmp_path, LONE_SERVER + 'region = "file"', flags=AgentFlags(node="flag"), environ=environ).config

    assert ("env", "flag", 2) == (config.region, config.name, config.server.bootstrap_expect)
    assert ("10.0.0.9", "10.1.2.3") == config.server.server_join.retry_join


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("regon = 1", '0.hcl:1: "regon" is not a key of an agent\'s file: did you mean "region"?'),
        (
            "server {\n  bootstrap_expct = 3\n}",
            '0.hcl:2: "bootstrap_expct" is not a key of the server block: did you mean "bootstrap_expect"?',
        ),
        ("servers {\n}", '0.hcl:1: "servers" is not a key of an agent\'s file: did you mean "server"?'),
        ('ports { http = "x" }', '0.hcl:1: ports.http = "x": it must be a whole number without a unit, such as 3.'),
        ("ports { http = 70000 }", "0.hcl:1: ports.http = 70000: it must be at most 65535."),
        (
            'log_level = "LOUD"',
            '0.hcl:1: log_level = "LOUD": "LOUD" is not one of TRACE, DEBUG, INFO, WARN, ERROR, OFF.',
        ),
        ("log_json = 3", "0.hcl:1: log_json = 3: it must be true or false, such as true."),
        ("server = 3", "0.hcl:1: server is a block and has no value of its own: write server { … }."),
        ('server "x" { }', "0.hcl:1: server has 1 labels, not 0: write server { … }."),
        ("plugin { }", '0.hcl:1: plugin has 0 labels, not 1: write plugin "name" { … }.'),
        ("region { }", '0.hcl:1: region: it is a value, not a block: write region = "text".'),
        ('region = "a"\nregion = "b"', "0.hcl:2: region is set twice, first at 0.hcl:1: remove one of the two."),
        ("region = eu", '0.hcl:1: region: found the bare word eu: put strings in quotes, "eu".'),
        ("server { heartbeat_grace = 10m }", "0.hcl:1: found"),
        (
            'telemetry { collection_interval = "1x" }',
            '0.hcl:1: telemetry.collection_interval = "1x": "1x" is no duration; write a number and a unit, such as 500ms, 30s, 5m or 1h30m.',
        ),
        (
            'server { min_heartbeat_ttl = "1ms" }',
            '0.hcl:1: server.min_heartbeat_ttl = "1ms": it must be at least 1 seconds.',
        ),
        (
            'telemetry { circonus_api_token = "x" }',
            "0.hcl:1: telemetry.circonus_api_token: the Circonus service has ended; use prometheus_metrics and remove the key.",
        ),
        (
            "tls { rpc_upgrade_mode = true }",
            "0.hcl:1: tls.rpc_upgrade_mode = true: plain connections beside encrypted ones are not taken; set it to false, and restart all agents with TLS.",
        ),
        (
            'tls { tls_min_version = "tls13" }',
            '0.hcl:1: tls.tls_min_version = "tls13": "tls13" is not one of tls10, tls11, tls12.',
        ),
        (
            'server { encrypt = "c2VjcmV0" }',
            "0.hcl:1: server.encrypt: the key has 6 bytes: it must have 16, 24 or 32.",
        ),
        (
            'plugin "raw_exec" { config { denied_host_uids = "0-99" } }',
            "0.hcl:1: plugin.raw_exec.config.denied_host_uids is set: this restriction is not there yet",
        ),
        (
            "server { enabled = yes }",
            "0.hcl:1: server.enabled: yes is not understood: it must be true or false, such as true.",
        ),
        ("client { meta { a = [1] } }", "0.hcl:1: client.meta: the value of a must be a string in quotes."),
        ("data_dir = /opt/x", '0.hcl:1: found "/", expected a value; text stands in quotes'),
        ("region = ", "0.hcl:1: found the end of the file, expected a value"),
        (
            CLIENT + 'client { options = { "user.denylist" = "root" } }',
            '0.hcl:6: client.options "user.denylist" is set: this restriction is not there yet',
        ),
        ('data_dir = "/d"', "0.hcl: Must specify either server, client or dev mode for the agent: "),
        ("server { enabled = true bootstrap_expect = 1 }", '0.hcl: Must specify "data_dir": '),
        (
            'data_dir = "d"\n' + LONE_SERVER.split("\n", 1)[1],
            '0.hcl:1: data_dir = "d" must be an absolute path: begin it with /.',
        ),
        (
            CLIENT + "server { bootstrap_expect = 3 }",
            "0.hcl:6: server.bootstrap_expect = 3, but server.enabled = false: ",
        ),
        (
            LONE_SERVER + "ports { rpc = 4646 }",
            "0.hcl:6: ports.rpc = 4646 and ports.http = 4646 (the default) are the same: choose two ports.",
        ),
        (
            'data_dir = "/d"\nserver { enabled = true }',
            "0.hcl: server.bootstrap_expect is not set and retry_join names no other server",
        ),
        (
            'data_dir = "/d"\nserver {\n  enabled = true\n  bootstrap_expect = 1\n  server_join { retry_join = ["10.0.0.9"] }\n}',
            "0.hcl:4: server.bootstrap_expect = 1, but server.server_join.retry_join and this server, 10.1.2.3:4648, together are 2 (10.0.0.9:4648, 10.1.2.3:4648): ",
        ),
        (
            LONE_SERVER + 'server { retry_join = ["provider=aws tag_key=x"] }',
            "0.hcl:6: server.retry_join has provider=aws: cloud auto-join is not supported; use",
        ),
        (LONE_SERVER + 'server { retry_join = ["a:b"] }', '0.hcl:6: server.retry_join: "a:b" has the port b: '),
        (
            LONE_SERVER + 'server {\n retry_max = 1\n server_join { retry_join = ["10.0.0.9"] }\n}',
            "0.hcl:7: server.retry_max and the server_join block are both set: move retry_max into server_join.",
        ),
        (
            'data_dir = "/d"\nclient { enabled = true }\nconsul { client_auto_join = false }',
            "0.hcl: client.enabled = true, but client.servers and client.server_join.retry_join are empty: ",
        ),
        (
            LONE_SERVER + 'bind_addr = "127.0.0.1"',
            "0.hcl: advertise.http: 127.0.0.1 is loopback, and other machines cannot use it: ",
        ),
        (
            LONE_SERVER + 'bind_addr = "{{ GetInterfaceIP \\"eth9\\" }}"',
            '0.hcl:6: bind_addr: the template {{ GetInterfaceIP "eth9" }} finds no address on this machine',
        ),
        (
            LONE_SERVER + 'bind_addr = "{{ GetAllInterfaces | attr }}"',
            "0.hcl:6: bind_addr: the template {{ GetAllInterfaces | attr }} is not understood: ",
        ),
        (
            LONE_SERVER + 'telemetry { collection_interval = "2m" }',
            "0.hcl:6: telemetry.collection_interval is 120 s, but a series expires 60 s after",
        ),
        (
            LONE_SERVER + 'telemetry { in_memory_retention_period = "5s" }',
            "0.hcl:6: telemetry.in_memory_retention_period is 5 s, shorter than in_memory_collection_interval, 10 s: ",
        ),
        (
            LONE_SERVER + 'telemetry { statsd_address = "localhost" }',
            '0.hcl:6: telemetry.statsd_address = "localhost" is not an address: write host:port, such as 127.0.0.1:8125',
        ),
        (
            LONE_SERVER + 'telemetry { disable_quota_utilization_metrics = "maybe" }',
            '0.hcl:6: telemetry.disable_quota_utilization_metrics = "maybe": ',
        ),
        (
            LONE_SERVER + 'telemetry { prefix_filter = ["nomad.raft"] }',
            '0.hcl:6: telemetry.prefix_filter has the entry "nomad.raft": start it with + ',
        ),
        (
            'data_dir = "/d"\nserver { enabled = true bootstrap_expect = 2 retry_join = ["10.0.0.9"] }\nports { raft = 5000 }',
            "0.hcl:3: the advertised raft port is 5000, but the other servers expect 4649, next to the serf port 4648",
        ),
    ],
)
def test_a_wrong_file_is_refused_with_place_value_and_remedy(tmp_path, text, message):
    """
    Unknown keys name the nearest known one, wrong values say what to write, those that cannot stand together are both
    named, and what protects is never ignored.
    """
    assert error_of(tmp_path, text).startswith(message)


def test_all_problems_of_all_files_are_reported_at_once(tmp_path):
    """One start shows every problem, one a line, in the order of the files."""
    message = error_of(
        tmp_path, "regon = 1\nlog_json = 3\n", "a = [", "tls { rpc = 7 }", flags=AgentFlags(log_level="x")
    )

    assert ["0.hcl:1", "0.hcl:2", "1.hcl:1", "2.hcl:1", "the flag -log-level"] == [
        line.split(": ")[0] for line in message.splitlines()
    ]


@pytest.mark.parametrize(
    ("environ", "message"),
    [
        (
            {"OUTRIDER_AGENT_REGIO": "x"},
            "the variable OUTRIDER_AGENT_REGIO: it stands for no flag: did you mean OUTRIDER_AGENT_REGION?",
        ),
        ({"OUTRIDER_AGENT_DEV": "maybe"}, 'the variable OUTRIDER_AGENT_DEV: "maybe": write true or false.'),
        (
            {"OUTRIDER_AGENT_BOOTSTRAP_EXPECT": "0"},
            "the variable OUTRIDER_AGENT_BOOTSTRAP_EXPECT: bootstrap_expect = 0: it must be at least 1.",
        ),
        ({"OUTRIDER_AGENT_META": "a"}, 'the variable OUTRIDER_AGENT_META: "a": write key=value, key=value.'),
    ],
)
def test_the_error_about_an_environment_variable_names_it(tmp_path, environ, message):
    """The error names the variable, and no file."""
    assert message == error_of(tmp_path, LONE_SERVER, environ=environ)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (None, "there is no such file or directory"),
        (b'region = "x"\nname = "\xff"\n', r"a\.hcl: is not text in UTF-8 or UTF-16 \(line 2\); save it as UTF-8"),
    ],
)
def test_a_file_that_cannot_be_read_is_an_error(tmp_path, content, message):
    """A mistyped -config does not start an agent with defaults. Bytes that are not text are reported with their line."""
    path = tmp_path / "a.hcl"
    if content:
        path.write_bytes(content)

    with pytest.raises(ConfigError, match=message):
        load([path], AgentFlags(dev=True), {}, HOST)


def joining(*addresses, head=""):
    """Return the file of a server that looks for *addresses*."""
    listed = ", ".join(f'"{address}"' for address in addresses)
    return f'data_dir = "/d"\n{head}\nserver {{ enabled = true bootstrap_expect = 3 retry_join = [{listed}] }}'


LOOPBACK = (
    'bind_addr = "127.0.0.1"\nports { http = 5646 rpc = 5647 serf = 5648 raft = 5649 }\n'
    'advertise { http = "127.0.0.1" rpc = "127.0.0.1" serf = "127.0.0.1" }\n'
)
IPV6 = 'advertise { http = "fd00::1" rpc = "fd00::1" serf = "fd00::1" }'
MINE, OTHER = ("10.1.2.3:4648", "10.1.2.3:4649", True), ("10.0.0.9:4648", "10.0.0.9:4649", False)


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        (
            joining("127.0.0.1:5648", "localhost:6648", "127.0.0.1:7648", head=LOOPBACK),
            [(f"127.0.0.1:{port}648", f"127.0.0.1:{port}649", port == 5) for port in (5, 6, 7)],
        ),
        (
            joining("[fd00::2]:4648", "fd00::3", head=IPV6),
            [(f"[fd00::{host}]:4648", f"[fd00::{host}]:4649", host == 1) for host in (1, 2, 3)],
        ),
        (LONE_SERVER + "ports { http = 0 rpc = 0 serf = 0 raft = 0 }", [("10.1.2.3:0", "10.1.2.3:0", True)]),
        *((joining(own, "10.0.0.9"), [OTHER, MINE]) for own in ("10.1.2.3", "host-1", "10.1.2.3:4648")),
        (joining("server-a", "10.0.0.9", head='name = "server-a"'), [OTHER, MINE]),
    ],
    ids=["on one machine", "IPv6", "the system's ports", "by address", "by host", "by address and port", "by name"],
)
def test_a_server_finds_itself_among_the_servers(tmp_path, text, wanted):
    """It matches its address, its host name or its node name. The Raft port is the one after the serf port."""
    servers = server_addresses(load_text(tmp_path, text).config)

    assert wanted == [(server.serf, server.raft, server.is_self) for server in servers]


def test_one_address_is_enough_where_more_servers_are_expected(tmp_path):
    """The configuration need not list all voters: gossip finds the rest."""
    text = 'data_dir = "/d"\nserver { enabled = true bootstrap_expect = 3 retry_join = ["10.0.0.9"] }'

    config = load_text(tmp_path, text).config

    assert not lists_all_servers(config)
    assert lists_all_servers(replace(config, server=replace(config.server, bootstrap_expect=2)))


def test_this_host_knows_its_name_and_addresses():
    """The addresses include loopback."""
    host = this_host()

    assert host.cpu_count >= 1
    assert "127.0.0.1" in [address for _, address in host.interface_addresses()]


def test_null_counts_as_not_set(tmp_path):
    """
    Tools write null for what nobody set: a value, a block, an entry of a list or a map. Its name must still be a key.
    """
    text = """{"region": null, "data_dir": "/d", "telemetry": null, "ports": {"http": null}, "client": {"meta": {"a": null}},
      "server": {"enabled": true, "bootstrap_expect": 1, "server_join": {"retry_join": [null]}}}"""

    config = load_text(tmp_path, text).config

    assert ("global", 4646, {}) == (config.region, config.ports.http, config.client.meta)
    assert () == config.server.server_join.retry_join
    assert '"regoin" is not a key' in error_of(tmp_path, text.replace("region", "regoin"))

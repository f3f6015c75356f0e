"""Files as people have them: address templates, Consul's variables, file() in jobs, and specifications of variables."""

import random

import pytest
from click.testing import CliRunner

from agent.cli.config_commands import config
from agent.cli.job_file import read_job
from agent.config.addresses import Host, resolve_template
from agent.config.load import this_host
from agent.config.sockaddr import Interface
from agent.config.variable_spec import VariableSpec, parse_spec
from agent.hcl.ast import HclError
from agent.jobspec.parser import parse_job
from tests.agent.config.test_config_load import CLIENT, error_of, load_text

UP = frozenset({"up", "broadcast"})
INTERFACES = {
    each.address: each
    for each in (
        Interface("eth1", "10.1.2.3", 24, UP, has_default_route=True, number=3),
        Interface("eth1", "fd00::3", 64, UP, has_default_route=True, number=3),
        Interface("lo", "127.0.0.1", 8, frozenset({"up", "loopback"}), number=1),
        Interface("eth0", "93.184.216.34", 24, UP, number=2),
        Interface("docker0", "172.17.0.1", 16, UP, number=4),
        Interface("eth10", "192.168.0.9", 24, frozenset(), number=5),
    )
}
HOST = Host("h", 1, lambda: tuple((e.name, e.address) for e in INTERFACES.values()), lambda _, ip: INTERFACES[ip])
LONE_CLIENT = 'data_dir = "/d"\nclient { enabled = true }\n'


@pytest.mark.parametrize(
    ("template", "expected"),
    [
        ("{{ GetAllInterfaces | include `flags` `loopback` | include `type` `IPv4` | limit 1 | attr `address` }}", "127.0.0.1"),
        ("{{ GetInterfaceIP `eth1` }}:4646", "10.1.2.3:4646"),
        ('{{GetInterfaceIP "^dock"}}', "172.17.0.1"),
        ('{{ GetAllInterfaces | include "name" "^eth" | attr "address" }}', "93.184.216.34"),
        ('{{ GetPrivateInterfaces | include "network" "172.16.0.0/12|10.9.0.0/16" | attr "address" }}', "172.17.0.1"),
        ('{{ GetPrivateInterfaces | exclude "type" "IPv6" | join "address" " " }}', "10.1.2.3 172.17.0.1"),
        ('{{ GetAllInterfaces | include "rfc" "1918" | include "flags" "up|forwardable" | sort "size" | attr "name" }}', "docker0"),
        ('{{ GetAllInterfaces | sort "-type,-address" | offset "-2" | attr "address" }}', "93.184.216.34"),
        ('{{ GetDefaultInterfaces | unique "name" | join "name" "," }}', "eth1"),
        ("127.0.0.1 {{ GetPublicIPs }}", "127.0.0.1 93.184.216.34"),
        (" {{- GetPrivateIP -}} ", "10.1.2.3"),
    ],
)  # fmt: skip
def test_a_template_chooses_an_address(template, expected):
    """Interfaces are in the kernel's order until a step sorts them."""
    assert expected == resolve_template(template, HOST)


@pytest.mark.parametrize(
    ("template", "said"),
    [
        ("{{ GetAllInterfaces }}", 'end it with | attr "address"'),
        ('{{ GetAllInterfaces | math "address" "+1" }}', "math is not supported here; use one of attr, "),
        ('{{ GetAllInterfaces | include "colour" "red" }}', 'the selector "colour" is not supported'),
        ('{{ GetAllInterfaces | include "name" "(" }}', "is not understood"),
        ('{{ GetAllInterfaces | include "name" "wlan" | attr "address" }}', "finds no address on this machine"),
        ("{{ GetPrivateIP", "only functions, their arguments and |"),
    ],
)
def test_a_wrong_template_is_refused_with_the_reason(template, said):
    """The agent does not start with an address that nobody chose."""
    with pytest.raises(ValueError, match="the template") as raised:
        resolve_template(template, HOST)

    assert said in str(raised.value)


def test_any_template_gives_a_text_or_a_message():
    """Seeded: no other exception escapes."""
    words = '{{ }} -}} | | " ` 1 -1 "name" "type" "rfc" "flags" "network" "a|b" "\\q" GetAllInterfaces GetInterfaceIP GetPrivateIP'
    rng, pool = random.Random(39), [*words.split(), "include", "sort", "attr", "limit", "offset", "join", "unique"]
    outcomes = set()
    for _ in range(3000):
        try:
            steps = " ".join(rng.choices(pool, k=rng.randrange(5)))
            outcomes.add(type(resolve_template(f"{{{{ GetAllInterfaces | {steps} }}}}", HOST)))
        except ValueError:
            outcomes.add(ValueError)

    assert {str, ValueError} == outcomes


def test_the_interfaces_of_this_machine_have_their_flags_and_networks():
    """Every Linux machine has its loopback interface."""
    template = '{{ GetAllInterfaces | include "flags" "up|loopback" | include "size" "8" | attr "network" }}'

    assert "127.0.0.0" == resolve_template(template, this_host())


def test_other_keys_take_templates_too(tmp_path):
    """These are the keys in which Nomad fills them in."""
    text = """
    client {
      network_interface = "{{ GetPublicInterfaces | attr `name` }}"
      server_join { retry_join = ["{{ GetPrivateIP }}"] }
    }
    consul { address = "{{ GetInterfaceIP `eth0` }}:8500" }
    """
    loaded = load_text(tmp_path, CLIENT, text).config

    assert ("eth1", ("10.1.2.3",)) == (loaded.client.network_interface, loaded.client.server_join.retry_join)
    assert "10.1.2.3:8500" == loaded.consul.address


def test_a_client_without_servers_asks_consul(tmp_path):
    """A client that lists servers does not use Consul without the block, and says so if the variable is set."""
    environ = {"CONSUL_HTTP_ADDR": "consul.example:8500", "CONSUL_HTTP_SSL": "no"}
    listed = load_text(tmp_path, CLIENT, environ=environ)
    lone = load_text(tmp_path, LONE_CLIENT, environ=environ | {"CONSUL_HTTP_SSL": "1"})

    assert (False, True) == (listed.config.consul.enabled, lone.config.consul.enabled)
    assert "add the block consul {}" in listed.warnings[0]
    assert "looks for its servers in Consul at consul.example:8500" in lone.warnings[0]


def test_consuls_variables_fill_what_the_block_leaves_out(tmp_path):
    """A value that cannot be used is an error that names the variable."""
    (tmp_path / "token").write_text("\ufeffsecret\r\n")
    environ = {
        "CONSUL_HTTP_SSL": "true",
        "CONSUL_HTTP_SSL_VERIFY": "false",
        "CONSUL_HTTP_TOKEN_FILE": f"{tmp_path}/token",
    }

    found = load_text(tmp_path, CLIENT + "consul {}", environ=environ).config.consul

    assert (True, False, "secret") == (found.ssl, found.verify_ssl, found.token)
    assert not load_text(tmp_path, CLIENT + "consul { ssl = false }", environ=environ).config.consul.ssl
    for variable in environ:
        assert error_of(tmp_path, CLIENT + "consul {}", environ={variable: "/no"}).startswith(f"{variable}: ")


def test_config_validate_lists_problems_and_warnings(tmp_path):
    """The exit code says whether an agent would start."""
    file = tmp_path / "agent.hcl"
    file.write_text(CLIENT + 'bind_addr = "10.0.0.2"\nlog_file = "/l"\n')
    good = CliRunner().invoke(config, ["validate", str(tmp_path)])
    file.write_text(CLIENT + 'datacentre = "a"\n')
    bad = CliRunner().invoke(config, ["validate", str(file)])

    assert (0, "Configuration is valid!\n", True) == (good.exit_code, good.stdout, "log_file" in good.stderr)
    assert (1, True) == (bad.exit_code, 'agent.hcl:6: "datacentre" is not a key' in bad.stderr)


def meta_job(expression):
    return f'variable "v" {{ default = "d" }}\nlocals {{ l = {expression} }}\njob "j" {{ meta {{ m = local.l }} }}'


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ('file("a.conf")', "cwd ${x}\r\n"),
        ('file("~/sub/a.conf")', "sub"),
        ('filebase64("binary")', "/w=="),
        ('join(",", [for name in fileset("sub", "**/*.{txt,conf}") : name])', ".h.txt,a.conf,x/b.txt"),
        ('"${basename("a/b/")} ${dirname("a/b/")} ${dirname("a")} ${basename("/")}"', "b a/b . /"),
        ('"${fileexists("no")} ${fileexists(abspath("binary"))} ${try(file("no"), "none")}"', "false true none"),
        ("var.v", "from the environment"),
        ('file("no")', 'cannot read "no": No such file or directory; the path is relative to the working directory'),
        ('file("binary")', "read it with filebase64()"),
        ('file("/dev/zero")', "is larger than 1048576 bytes"),
    ],
)
def test_a_command_reads_the_files_of_a_job(tmp_path, monkeypatch, capsys, expression, expected):
    """As with Nomad 1.11.3, paths are relative to the working directory and not to the job file."""
    (tmp_path / "sub/x").mkdir(parents=True)
    files = {"a.conf": b"cwd ${x}\r\n", "sub/a.conf": b"sub", "sub/.h.txt": b"", "sub/x/b.txt": b"", "binary": b"\xff"}
    for name, data in (files | {"sub/j.hcl": meta_job(expression).encode()}).items():
        (tmp_path / name).write_bytes(data)
    monkeypatch.chdir(tmp_path)
    for name, value in {"HOME": str(tmp_path), "NOMAD_VAR_v": "from the environment", "NOMAD_VAR_other": "x"}.items():
        monkeypatch.setenv(name, value)

    try:
        assert expected == read_job("sub/j.hcl", variables=(), var_files=(), as_json=False)["Meta"]["m"]
    except SystemExit:
        assert expected in capsys.readouterr().err


def test_an_agent_reads_no_file_for_a_job():
    """/v1/jobs/parse calls the parser in this way."""
    with pytest.raises(HclError, match="reads files and is not supported here"):
        parse_job(meta_job(f'file("{__file__}")'), "input.hcl", {})


@pytest.mark.parametrize(
    "text",
    [
        'path = "a"\r\nmodify_index = 7\r\nitems {\r\n  n = 5\r\n  k = <<E\r\n${x}\r\nE\r\n}\r\n',
        'path = "a"\nmodify_index = "7"\ncreate_time = 1\nitems = { n = "5", k = "${x}\\n" }',
        '{"Path": "a", "ModifyIndex": 7, "CreateIndex": 3, "Lock": null, "Items": {"n": "5", "k": "${x}\\n"}}',
    ],
)
def test_a_variable_is_read_from_hcl_and_json(text):
    """References in a value stay text."""
    assert VariableSpec("", "a", {"n": "5", "k": "${x}\n"}, 7) == parse_spec(text, "f", is_json=text[0] == "{")


@pytest.mark.parametrize("text", ['pth = "a"', "items { k = secret }", 'items = "secret"', 'items { k = ["secret"] }'])
def test_a_wrong_specification_is_refused_without_its_values(text):
    """The message may reach the log of a pipeline."""
    with pytest.raises(HclError, match=r"^f:1:") as raised:
        parse_spec(text, "f", is_json=False)

    assert "secret" not in str(raised.value)

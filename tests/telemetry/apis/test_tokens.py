"""Tokens as people save them are read, and no refusal repeats them."""

import json
import random

import pytest

from telemetry.apis.nomad_api import ApiError, ApiSettings, NomadApi, from_options
from telemetry.apis.tokens import CONSUL_NAMES, TOKEN_BYTES_MAX, TokenError, read_token, why_not_bare
from tests.compose.check.fakes import Answer, serving

SECRET = "5ec2e700-0000-4000-8000-000000000000"
OTHER = "acce5500-0000-4000-8000-000000000000"
CREATED = (
    f"Accessor ID  = {OTHER}\nSecret ID    = {SECRET}\nName         = my token\nPolicies     = [p]\n\nRoles\n<none>\n"
)
FORMS = (
    SECRET,
    f"\n  {SECRET}\u00a0\n\n",
    f'"{SECRET}"\n',
    f"\u201c{SECRET}\u201d",
    f"# for the exporter\n{SECRET} # until May\n",
    f"NOMAD_TOKEN={SECRET}\n",
    f"export NOMAD_ADDR=http://n:4646\nexport CONSUL_HTTP_TOKEN={OTHER}\nexport NOMAD_TOKEN='{SECRET}'\n",
    f'$env:NOMAD_TOKEN = "{SECRET}"\n',
    f"Authorization: Bearer {SECRET}\n",
    CREATED,
    f"AccessorID:       {OTHER}\nSecretID:         {SECRET}\nPolicies:\n   {OTHER} - read\n",
    json.dumps({"AccessorID": OTHER, "SecretID": SECRET, "Roles": None}, separators=(",", ":")),
    json.dumps({"AccessorID": OTHER, "Name": "a # b", "SecretID": SECRET}, indent=4),
)
ENCODINGS = ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32")


@pytest.fixture
def saved(tmp_path):
    def save(content):
        (path := tmp_path / "token").write_bytes(content if isinstance(content, bytes) else content.encode())
        return path

    return save


@pytest.mark.parametrize("form", FORMS)
def test_the_token_is_found_in_every_encoding_and_in_the_environment(saved, form):
    """With each kind of line end."""
    for encoding in ENCODINGS:
        for end in ("\n", "\r\n", "\r"):
            if form.startswith("\u201c") and encoding.endswith("e"):
                continue  # without a byte order mark, UTF-16 is known only by a first character in ASCII
            assert SECRET == read_token(saved(form.replace("\n", end).encode(encoding))), (encoding, end)
    assert SECRET == ApiSettings.from_environment({"NOMAD_TOKEN": form.replace("\n", "\r\n")}).token
    assert SECRET == from_options({"token": form}, {"NOMAD_TOKEN": "not used"}).token


@pytest.mark.parametrize("token", ["c2VjcmV0cw==", "QUJD=", "user:password", "eyJh.eyJz.c2ln-_", "glsa_a1_b2", "a#b"])
def test_a_token_need_not_be_a_uuid(saved, token):
    """Proxies and Grafana have their own kinds."""
    assert (token, "") == (read_token(saved(token + "\n")), why_not_bare(saved(token + "\n")))


def test_each_program_gets_its_own_token_from_a_shared_file(saved):
    """Consul is never sent Nomad's token."""
    assert OTHER == read_token(saved(f"NOMAD_TOKEN={SECRET}\nCONSUL_HTTP_TOKEN={OTHER}\n"), CONSUL_NAMES)
    with pytest.raises(TokenError):
        read_token(saved(f"NOMAD_TOKEN={SECRET}\n"), CONSUL_NAMES)


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        ("\ufeff\r\n", "holds no token"),
        ("NOMAD_TOKEN=\n", "holds no token"),
        (CREATED + CREATED.replace(SECRET, OTHER), "holds 2 different tokens"),
        (f"{SECRET}\n{OTHER}\n", "holds text that is not a token"),
        (f"Accessor ID = {OTHER}\n", "holds text that is not a token"),
        (f'{{"SecretID":"{SECRET}', "holds text that is not a token"),
        (f'{SECRET}"', "holds text that is not a token"),
        (f"{SECRET}\u00e9", "holds text that is not a token"),
        ("NOMAD_TOKEN=$TOKEN", "holds text that is not a token"),
        ("null\n", "holds text that is not a token"),
        pytest.param("[" * 50_000, "holds text that is not a token", id="deep"),
        (SECRET.encode() + b"\xff", "is not text"),
        pytest.param("a" * (TOKEN_BYTES_MAX + 1), "is larger than 64 KiB", id="large"),
    ],
)
def test_anything_else_is_refused_without_its_content(saved, content, problem):
    """The sentence names the file."""
    path = saved(content)

    with pytest.raises(TokenError) as refused:
        read_token(path)

    assert str(refused.value).startswith(f"{path}: {problem}")
    assert SECRET[:8] not in str(refused.value)


def test_damaged_files_give_a_sendable_token_or_a_refusal_without_it(saved):
    """Bytes of each form are changed, inserted and cut at random."""
    chance = random.Random(34)
    for _ in range(400):
        data = bytearray(chance.choice(FORMS).encode(chance.choice(ENCODINGS)))
        for _ in range(chance.randrange(1, 4)):
            at = chance.randrange(len(data) + 1)
            data[at : at + chance.randrange(3)] = chance.randbytes(chance.randrange(3))
        try:
            said = repr(ApiSettings(token=read_token(saved(bytes(data)))))
        except TokenError as error:
            said = str(error)
        assert SECRET[:8] not in said, data
        assert "\n" not in said, data


def test_no_client_is_made_with_a_token_that_http_would_refuse():
    """The error of requests would repeat it."""
    with pytest.raises(ValueError, match=r"^the token has a space or a character outside ASCII; give only the token$"):
        ApiSettings(token=CREATED)


def test_a_refusal_that_repeats_the_token_is_shown_without_it():
    """Some proxies answer so."""
    paths = {"/v1/jobs": Answer(f"bad token {SECRET}", status=403)}
    with serving(paths) as url, NomadApi(ApiSettings(address=url, token=SECRET)) as api:
        for ask in (api.get, lambda path: list(api.follow(path))):
            with pytest.raises(ApiError, match=r"403 \(bad token <token>\)"):
                ask("/v1/jobs")


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (f" {SECRET}\r\n", ""),
        ("\n", "the file is empty"),
        (SECRET.encode("utf-8-sig"), "the file has a byte order mark, or is not UTF-8"),
        (SECRET.encode("utf-16"), "the file has a byte order mark, or is not UTF-8"),
        (f'"{SECRET}"', "the file holds more than the token"),
        (f"CONSUL_HTTP_TOKEN={SECRET}", "the file holds more than the token"),
        (CREATED, "the file holds more than the token"),
    ],
)
def test_prometheus_understands_only_the_bare_token(saved, content, problem):
    """It trims white space, and nothing else."""
    assert problem == why_not_bare(saved(content))

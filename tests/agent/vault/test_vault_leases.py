"""When secrets are renewed and read again, and what the servers do with a job that uses Vault."""

import asyncio

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from agent.config.schema import DefaultIdentity, VaultSettings
from agent.endpoints.job import checked
from agent.endpoints.job_vault import with_vault
from agent.errors import RequestRefused
from agent.http.jobs import posted_job
from agent.jobspec.parser import parse_job
from agent.model import blocks
from agent.model.canonical import canonicalize
from agent.model.groups import signed_identities
from agent.state.store import State
from agent.vault import secrets
from agent.vault.api import Access, Secret, VaultApi, VaultError
from agent.vault.query import VaultQuery
from telemetry.shared.clock import ManualClock
from tests.agent.config.test_config_load import CLIENT, error_of, load_text

ENABLED = VaultSettings(enabled=True, default_identity=DefaultIdentity(aud=("vault.io",), ttl_seconds=60))


@pytest.mark.parametrize(
    ("verb", "secret", "seconds"),
    [
        ("read", Secret(), 300),
        ("read", Secret(lease_duration=2_764_800), 300),
        ("read", Secret(lease_duration=20), 17),
        ("read", Secret(lease_id="l", lease_duration=2000), 1700),
        ("read", Secret(data={"rotation_period": 3600, "ttl": 900}), 901),
        ("write", Secret(data={"certificate": "", "expiration": 1000 + 86_400}), 73_440),
        ("write", Secret(data={"secret_id_ttl": 2000}), 1700),
        ("write", Secret(data={"expiration": "never", "certificate": ""}), 300),
    ],
)
def test_a_secret_is_read_again_before_it_expires(verb, secret, seconds):
    """A certificate is not issued every five minutes, and a key-value secret does not wait for 32 days."""
    assert seconds == pytest.approx(secrets.seconds_until_read(secret, VaultQuery(verb, "p"), now=1000))


async def test_a_lease_is_renewed_through_an_outage_until_it_runs_out(monkeypatch):
    """Each read would create new credentials, so only the end of the lease or a refusal causes one."""
    lease = Secret(lease_id="l", lease_duration=600, renewable=True)
    script = [lease, lease, VaultError("down"), VaultError("sealed", 503), Secret(lease_duration=200), Secret(lease_duration=50)]  # fmt: skip
    script += [lease, VaultError("lease not found", 400), lease]
    steps = []

    class Api:
        failing = set()  # noqa: RUF012 - there is one instance

        async def ask(self, _method, path, *_, **__):
            if path.startswith("sys/internal"):
                raise VaultError("denied", 403)
            steps.append(path.rpartition("/")[2])
            if isinstance(answer := script.pop(0), VaultError):
                raise answer
            return answer

    async def stays(_, seconds):
        steps.append((seconds, len(Api.failing)))
        if not script:
            raise asyncio.CancelledError
        return True

    monkeypatch.setattr(secrets, "_stays", stays)
    with pytest.raises(asyncio.CancelledError):
        await secrets.Session(Api(), "", ManualClock(0)).keep(VaultQuery("read", "db/creds"), lambda _: None)

    assert [
        "creds", (300, 0), "renew", (300, 0), "renew", (0.5, 1), "renew", (1, 1), "renew", (100, 0), "renew",
        "creds", (300, 0), "renew", "creds", (300, 0),
    ] == steps  # fmt: skip


@pytest.mark.slow
async def test_a_request_follows_a_standby_and_refuses_what_is_not_vaults():
    """The namespace and the token go in headers, and a path stays a path."""
    seen = []

    async def answer(request):
        seen.append((request.raw_path, request.headers.get("X-Vault-Token"), request.headers.get("X-Vault-Namespace")))
        if request.path == "/v1/a b#c":
            return web.Response(status=307, headers={"Location": "/v1/active"})
        return web.Response(text='{"data": {"k": 1}}' if request.path == "/v1/active" else "<html>")

    async with RawTestServer(answer) as server:
        api = VaultApi(VaultSettings(address=str(server.make_url("/"))))
        try:
            assert {"k": 1} == (await api.ask("GET", "a b#c", Access("t", "n"))).data
            with pytest.raises(VaultError, match="the answer is not Vault's"):
                await api.ask("GET", "page", Access())
        finally:
            await api.close()

    assert [("/v1/a%20b%23c", "t", "n"), ("/v1/active", "t", "n"), ("/v1/page", None, None)] == seen


def job_with(text):
    task = f'task "t" {{\n driver = "raw_exec"\n config {{ command = "x" }}\n {text}\n}}'
    return canonicalize(posted_job({"Job": parse_job(f'job "j" {{\n group "g" {{\n {task}\n}}\n}}', "j.hcl", {})}))


def test_a_job_gets_the_default_identity_and_a_constraint_once():
    """Scaling and reverting check the stored job again. The task's own identity wins."""
    job = with_vault(job_with("vault {}"), ENABLED)
    own = with_vault(job_with('vault {}\nidentity {\n name = "vault_default"\n aud = ["own"]\n}'), ENABLED)

    assert (job, [blocks.NEEDS_VAULT]) == (with_vault(job, ENABLED), job.task_groups[0].constraints)
    assert [[["vault.io"]], [["own"]]] == [
        [each.audience for each in signed_identities(one.task_groups[0].tasks[0])] for one in (job, own)
    ]


@pytest.mark.parametrize(
    ("text", "settings", "said"),
    [
        ("vault {}", VaultSettings(), "Vault is not enabled"),
        ("vault {}", VaultSettings(enabled=True), "no identity for Vault"),
        ('vault { change_mode = "script" }', ENABLED, "vault.change_mode is"),
        ('vault { namespace = "a\\nb" }', ENABLED, "vault.namespace may have"),
    ],
)
def test_a_job_that_could_never_log_in_is_refused(text, settings, said):
    """Its tasks would otherwise wait or fail on a client."""
    with pytest.raises(RequestRefused, match=said):
        checked(job_with(text), State(), vault=settings)


def test_the_keys_of_older_vault_blocks_get_a_warning(tmp_path):
    """A server's token is not needed. A second cluster is an error, because its keys would replace those of the first."""
    loaded = load_text(tmp_path, CLIENT + 'vault { enabled = true token = "secret" }')

    assert (True, True) == (loaded.config.vault.enabled, "vault.token" in loaded.warnings[0])
    assert "secret" not in loaded.warnings[0]
    assert "vault.name" in error_of(tmp_path, CLIENT + 'vault { name = "other" }')
    assert "begin it with https://" in error_of(tmp_path, CLIENT + 'vault { enabled = true address = "vault:8200" }')

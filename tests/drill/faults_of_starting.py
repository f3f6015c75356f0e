"""Faults that keep tasks from starting while the cluster has a leader and clients, and a server that is short of memory."""

from collections.abc import Callable

from compose.install.builder.serve_files import POLICY_NAME, policy_text
from compose.lab.local.tls import api_of
from compose.settings.file import load_settings
from telemetry.apis.nomad_api import NomadApi
from telemetry.shared.whole_files import File, write_files
from tests.drill.fault import FOLLOWER, Action, Fault, Setup, Stage, on, one, temporary
from tests.drill.faults_of_servers import LOST
from tests.drill.jobs import NOT_DEPLOYED, TIMEOUT_SECONDS, Body, anywhere, job, with_job, with_task
from tests.drill.local_stage import NO_MEMORY_LIMIT, local

_SMALL = (3,)
_SCHEDULER = "/v1/operator/scheduler/configuration"
_MEMORY_LIMIT = "GOMEMLIMIT=80MiB"
"""More than an idle server's heap, so that it keeps working, and less than its resident memory."""
_VAULT_JOBS = 3
_POWER_CUT_SECONDS = 40.0
_DOCKER_CHECK_SECONDS = 30.0
_RESTART_SECONDS = 15.0
_WRONG_BLAME_SECONDS = 150.0
"""Longer than NomadJobAllocationsMissing would need to fire."""


def _ask(stage: Stage, ask: Callable[[NomadApi], object]) -> None:
    settings = local(stage).cluster.settings
    anywhere([api_of(settings, server, TIMEOUT_SECONDS) for server in settings.server_agents], ask)


class PauseBroker(Action):
    """The evaluation broker is paused, and a job is registered."""

    def inject(self, stage: Stage) -> None:
        """Pause it, and register the job."""
        self._set(stage, is_paused=True)
        local(stage).jobs.register(job("waiting"))

    def heal(self, stage: Stage) -> None:
        """Resume it, and stop the job."""
        self._set(stage, is_paused=False)
        local(stage).jobs.stop("waiting")

    @staticmethod
    def _set(stage: Stage, *, is_paused: bool) -> None:
        change = {"PauseEvalBroker": is_paused}
        _ask(stage, lambda api: api.put(_SCHEDULER, api.get(_SCHEDULER).value["SchedulerConfig"] | change))


class MakeClientsIneligible(Action):
    """No client takes new work. Running tasks go on."""

    def inject(self, stage: Stage) -> None:
        """Mark them ineligible."""
        self._set(stage, "ineligible")

    def heal(self, stage: Stage) -> None:
        """Mark them eligible."""
        self._set(stage, "eligible")

    @staticmethod
    def _set(stage: Stage, word: str) -> None:
        def mark(api: NomadApi) -> None:
            for node in api.get("/v1/nodes").value:
                api.put(f"/v1/node/{node['ID']}/eligibility", {"Eligibility": word})

        _ask(stage, mark)


class DenyTestJob(Action):
    """The exporter gets a token whose policy was written before the test job was turned on."""

    def inject(self, stage: Stage) -> None:
        """Apply the read-only policy, and replace the exporter's token."""
        file = local(stage).cluster.settings.exporter_token_file
        assert file is not None

        def issue(api: NomadApi) -> None:
            token = api.put("/v1/acl/token", {"Type": "client", "Policies": [POLICY_NAME]}).value
            write_files([File(file, token["SecretID"], mode=0o600)])

        self._apply(stage, policy_text())
        _ask(stage, issue)

    def heal(self, stage: Stage) -> None:
        """Apply the policy that `outrider build` writes."""
        self._apply(stage, policy_text(load_settings(local(stage).cluster.settings.serve_file).serve))

    @staticmethod
    def _apply(stage: Stage, rules: str) -> None:
        _ask(stage, lambda api: api.put(f"/v1/acl/policy/{POLICY_NAME}", {"Name": POLICY_NAME, "Rules": rules}))


class StopDocker(Action):
    """Stops the Docker daemon of the first client."""

    def inject(self, stage: Stage) -> None:
        """Stop it."""
        local(stage).stand_ins.docker.stop()

    def heal(self, stage: Stage) -> None:
        """Start it."""
        local(stage).stand_ins.docker.start()


class SealVault(Action):
    """Vault is sealed, and jobs that need it are registered."""

    def inject(self, stage: Stage) -> None:
        """Seal it, and register the jobs."""
        local(stage).stand_ins.vault.is_sealed = True
        for number in range(_VAULT_JOBS):
            local(stage).jobs.register(_with_secrets(f"secret-{number}"))

    def heal(self, stage: Stage) -> None:
        """Unseal it, and stop the jobs."""
        local(stage).stand_ins.vault.is_sealed = False
        local(stage).jobs.stop_all(but="web")


def _with_secrets(name: str) -> Body:
    """Return a service that logs in to Vault. Its own alerts are off: other faults prove those."""
    return with_job(with_task(job(name), Vault={}), Update=NOT_DEPLOYED, Meta={"outrider_alerts": "off"})


class LockKeyring(Action):
    """Restarts all servers while their keyring's Vault is sealed. A single server would get the key from a peer."""

    def inject(self, stage: Stage) -> None:
        """Kill the servers, seal Vault, start the servers, and register a job."""
        stage.kill(*stage.servers)
        local(stage).stand_ins.vault.is_sealed = True
        stage.wait(_POWER_CUT_SECONDS)
        stage.revive()
        stage.leader()
        local(stage).jobs.register(job("waiting"))

    def heal(self, stage: Stage) -> None:
        """Stop the job, unseal Vault, and restart a follower. The other servers fetch the key from it."""
        here = local(stage)
        here.jobs.stop("waiting")
        here.stand_ins.vault.is_sealed = False
        here.cluster.restart(FOLLOWER.choose(stage.servers, stage.leader(), stage.rng)[0])


class LimitMemory(Action):
    """A follower is restarted with a memory limit that it has already reached."""

    def inject(self, stage: Stage) -> None:
        """Restart it with the limit."""
        (self._name,) = FOLLOWER.choose(stage.servers, stage.leader(), stage.rng)
        local(stage).cluster.restart_with(self._name, {NO_MEMORY_LIMIT: _MEMORY_LIMIT})

    def heal(self, stage: Stage) -> None:
        """Restart it without the limit."""
        local(stage).cluster.restart_with(self._name, {_MEMORY_LIMIT: NO_MEMORY_LIMIT})


STARTING_FAULTS = (
    Fault(
        name="broker-paused",
        what="The evaluation broker is paused, and a job is registered.",
        action=PauseBroker(),
        arrives=on(_SMALL, one("NomadEvalBrokerPaused")),
        setup=Setup.EXPORTER,
        lasts_seconds=_WRONG_BLAME_SECONDS,
    ),
    Fault(
        name="test-job-unplaced",
        what="Every client is marked ineligible while the test job is on.",
        action=MakeClientsIneligible(),
        arrives=on(_SMALL, one("NomadTestJobFailing")),
        setup=Setup.TEST_JOB,
    ),
    Fault(
        name="test-job-denied",
        what="The token of `serve` may read everything, but may not submit the test job.",
        action=DenyTestJob(),
        arrives=on(_SMALL, one("OutriderTestJobDenied")),
        setup=Setup.TEST_JOB_ACLS,
    ),
    Fault(
        name="docker-dead",
        what="The Docker daemon of a client ends.",
        action=StopDocker(),
        arrives=on(_SMALL, one("NomadDriverUnhealthy", needs_seconds=_DOCKER_CHECK_SECONDS)),
        setup=Setup.STAND_INS,
        lacks="health checks of its drivers",
        nomad_since="1.9",
    ),
    Fault(
        name="vault-sealed",
        what="Vault is sealed, and three jobs that need it are registered.",
        action=SealVault(),
        arrives=on(_SMALL, one("NomadVaultSecretsUnavailable", needs_seconds=_RESTART_SECONDS)),
        setup=Setup.STAND_INS,
        lacks="keyring in Vault",
        nomad_since="1.9",
    ),
    Fault(
        name="server-memory-low",
        what="A follower uses more memory than its GOMEMLIMIT.",
        action=LimitMemory(),
        arrives=on(_SMALL, one("NomadServerMemoryLow", needs_seconds=_RESTART_SECONDS)),
        setup=Setup.STAND_INS,
        lacks="GOMEMLIMIT",
        nomad_since="1.9.7",
    ),
    Fault(
        name="keyring-locked",
        what="All servers restart while the Vault that protects their keyring is sealed.",
        action=LockKeyring(),
        arrives=on(
            _SMALL,
            temporary(LOST),
            one("NomadKeyringBroken", needs_seconds=_POWER_CUT_SECONDS + _RESTART_SECONDS, at_most=2),
        ),
        setup=Setup.STAND_INS,
        lasts_seconds=_WRONG_BLAME_SECONDS,
        uses_up=True,
        lacks="keyring in Vault",
        nomad_since="1.9",
    ),
)

"""A client and Vault. Only clients with `vault { enabled = true }` export these."""

from functools import partial

from telemetry.catalogue.metric import Kind, Metric, Presence, Role, Unit, client_event

_own = partial(
    Metric, kind=Kind.GAUGE, exporter=Role.CLIENT, present=Presence.WHEN_CONFIGURED, labels=("node",), source="agent/vault/api.py"
)  # fmt: skip

UP = _own(
    "outrider_client_vault_up", "Whether Vault answered the last probe and is unsealed; probed every 5 s.", Unit.BOOLEAN
)
FAILING = _own(
    "outrider_client_vault_failing",
    "Tokens and secrets on this client whose last login, read or renewal failed and is being retried.",
    Unit.COUNT,
)
RENEW_TOKEN = client_event(
    "nomad_client_vault_renew_token_{}",
    "Renewals of a task's token that got no answer (`error`), or that Vault refused (`failure`).",
    source="client/vaultclient/vaultclient.go",
    dots=3,
    expansions=("error", "failure"),
)

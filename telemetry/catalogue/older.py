"""Metrics that only older versions of Nomad export. No rule or dashboard uses them."""

from functools import partial

from telemetry.catalogue.metric import Absent, Presence, Role, Unit, server_event, server_gauge

_gone = partial(server_gauge, present=Presence.OLDER_NOMAD, absent=Absent.OUTSIDE)
_vault = partial(_gone, unit=Unit.MILLISECONDS, source="nomad/vault.go")

MEMSTATS_LOOKUPS_TOTAL = server_event(
    "go_memstats_lookups_total",
    "Always 0; up to Nomad 1.7.",
    exporter=Role.AGENT,
    present=Presence.OLDER_NOMAD,
    source="prometheus/client_golang go_collector.go",
    absent=Absent.OUTSIDE,
)
BROKER_TOTAL_BLOCKED = _gone(
    "nomad_nomad_broker_total_blocked",
    "Evaluations that are queued behind another evaluation of the same job; up to Nomad 1.4. Newer versions call it"
    " `nomad_nomad_broker_total_pending`.",
    source="nomad/eval_broker.go",
)
VAULT_DISTRIBUTED_TOKENS_REVOKING = _vault(
    "nomad_nomad_vault_distributed_tokens_revoking",
    "Tokens of tasks that are about to be revoked; up to Nomad 1.6.",
    unit=Unit.COUNT,
)
VAULT_TOKEN_LAST_RENEWAL = _vault(
    "nomad_nomad_vault_token_last_renewal", "Time since the server's own token was renewed; up to Nomad 1.6."
)
VAULT_TOKEN_NEXT_RENEWAL = _vault(
    "nomad_nomad_vault_token_next_renewal", "Time until the server's own token is renewed; up to Nomad 1.6."
)
VAULT_TOKEN_TTL = _vault(
    "nomad_nomad_vault_token_ttl", "Time for which the server's own token is valid; up to Nomad 1.6."
)

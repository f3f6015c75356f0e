"""The alert about server memory. A Nomad server exports its memory use, but not its host's total memory."""

from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import AlertSpec, Number
from alert_rules.texts.views import TELEMETRY
from telemetry.catalogue.metric import Unit

SERVER_MEMORY = AlertSpec(
    alert="NomadServerMemoryLow",
    group=Group.AGENTS,
    why="Without GOMEMLIMIT, Go reports a limit of 2^63 bytes, and an older Nomad reports none. Then the configured size applies.",
    expr="""
    process_resident_memory_bytes{role="server"}
    / (go_gc_gomemlimit_bytes{role="server"} < 2^62 or (up{role="server"} == 1) * $gibibytes * 2^30)
    > $share
    """,
    onset=budget.SCRAPE,
    promise=Promise(135),
    hold_seconds=120.0,
    hold_why="A snapshot or a large response needs more memory for a moment.",
    unit=Unit.RATIO,
    numbers=(
        Number(
            name="gibibytes",
            default=8.0,
            unit=Unit.COUNT,
            least=0.1,
            why="The memory of a server that has no `GOMEMLIMIT`. The default is the smallest size in HashiCorp's"
            " reference architecture. Set it to the size of your servers.",
        ),
        Number(
            name="share",
            default=0.9,
            unit=Unit.RATIO,
            least=0.1,
            most=1.0,
            why="The rest is needed for the next snapshot and for the operating system.",
        ),
    ),
    hidden_by=worse.SERVER_DOWN,
    severity=Severity.WARNING,
    summary="Nomad server {{ $labels.instance }} is running out of memory (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Run `free -m` on this server. The agent uses {{ $value | humanizePercentage }} of its memory limit (alert threshold:
    $share). The limit is the agent's `GOMEMLIMIT`. If that variable is not set, the alert assumes a limit of $gibibytes
    GiB. You can change the assumed limit in outrider.yaml. All servers hold the same state, so they can run out of
    memory together.
    """,
    dashboard=TELEMETRY,
    panels=("Agent memory usage",),
    fault="server-memory-low",
)

ALERTS = (SERVER_MEMORY,)

"""The five promises about pages with their limits, as ALERTS.md states them. The numbers are those of the code."""

from alert_rules.alertmanager.routes import START_DELAY
from alert_rules.alerts import SPECS, blindness
from alert_rules.alerts.jobs import DOWN, RESTART_SECONDS
from alert_rules.budget import PROMISE_SECONDS_MAX
from alert_rules.rule_set import rule_set
from alert_rules.settings import RuleSettings, Severity
from telemetry.exporting.groups import SIDECAR_SECONDS
from telemetry.exporting.members import LOST_SECONDS, RECOVERED_SECONDS, STOPPING_SECONDS
from telemetry.exporting.owner import DOWN_AFTER_SECONDS
from telemetry.exporting.pages import ALONE_SECONDS, MEMORY_SECONDS, TOGETHER_JOBS, TOGETHER_SECONDS
from telemetry.exporting.service_checks import READ_SECONDS
from telemetry.exporting.settings import CHECKS_PER_SECOND
from telemetry.exporting.sight import SETTLE_SECONDS
from telemetry.nomad.job_bodies import STEADY_SECONDS

_PAGE_SECONDS = PROMISE_SECONDS_MAX[Severity.CRITICAL]
_HOURS = MEMORY_SECONDS / 3_600
_CHECKED_GROUPS = CHECKS_PER_SECOND * (READ_SECONDS + 1)
_PORTABLE = ", ".join(spec.alert for spec in SPECS if spec.keep_firing_seconds == RESTART_SECONDS and spec is not DOWN)
_EXPIRY_MINUTES = 3
"""Prometheus repeats an alert once a minute, and each time makes it valid for four."""

_TEXT = f"""\
## Promises

The times are for a Prometheus that scrapes every 5 s. [BACKENDS.md](../compose/BACKENDS.md) has the times and limits of other
back ends and intervals.

The promises about jobs need `outrider serve` or `outrider exporter`. They use these terms:

- An allocation *serves* while all its main tasks run, which are those without `lifecycle`.
- A service group *serves* while one of its allocations does, and each service passes its checks on at least one of
  those. A service that has never passed is ignored.
- A group *has served* once it has done so for {STEADY_SECONDS:g} s, or Nomad has called it healthy. A stop or a count of zero
  resets that. System and batch jobs get warnings, not NomadJobDown.
- An *outage* begins when a group that has served stops serving. It ends when the group has served for {RECOVERED_SECONDS:g} s without a
  break. A shorter run does not count.
- NomadJobDown is *due* once an outage has lasted {DOWN_AFTER_SECONDS:g} s (`outrider_down_after`), at a moment when nothing serves.

Outrider knows what Nomad reports. If an overloaded client reports a crash late, the page comes that much later, and an
open one can end meanwhile and come back. The table below gives the usual time of a page; the promises give its limit.

1. **No missed page.** NomadJobDown is received within {_PAGE_SECONDS:g} s of the start of an outage. For a failing check, add the
   check's interval.
   - Add any time in which Outrider is blind: while the exporter, its token, Prometheus, Alertmanager or a leader is
     missing, and up to {SETTLE_SECONDS:g} s after one of them is back. After Alertmanager is back it is up to 65 s, because
     Prometheus repeats an alert that it could not deliver after a minute. The same 65 s apply to a page that became due
     just before Prometheus stopped: after a start, Prometheus evaluates once before it has found Alertmanager.
   - A healthy group gets a grace period when a deployment, a drain or `alloc stop` stops it and Nomad places a replacement.
     The {DOWN_AFTER_SECONDS:g} s then start when a task of the group fails, when a check fails that had passed, or at the
     `healthy_deadline`. Until a check has passed on the replacement, its failure counts as a slow start.
     The exporter can miss a check that fails in the last {READ_SECONDS + 1:g} s before the stop. Without a
     placed replacement there is no grace period. It ends when the replacement serves, and never ends an open page.
   - An allocation that Nomad has stopped counts as serving for at most {STOPPING_SECONDS:g} s more, unless its client reports a later end.
   - Allocations on a disconnected client are unknown. They open no page, and an open page stays open.
   - A lost allocation counts as having stopped {LOST_SECONDS:g} s before Nomad marked it, even if its process lives on.
     Nomad needs 10 to 30 s to notice a lost client, longer with over 500 clients, and `failover_heartbeat_ttl` (5 minutes)
     if a leader is elected meanwhile. Add that time; NomadClientDown warns sooner.
   - The exporter reads Nomad's checks of {_CHECKED_GROUPS:g} groups in time. For more, raise its `-checks-per-second`.
   - If the exporter restarts before a page is due, and Nomad has neither the allocation that served nor a stable version
     of the job, only the exporter's state file shows that the group has served. Without that entry, only warnings fire.
   - Nomad keeps no history of checks. If a check begins to fail while the exporter is blind, the outage counts from when
     it sees again, and a replacement made meanwhile gets the grace period. A check that fails both before and after
     the blindness counts as failing throughout; across a restart, that needs the state file. If deployments do not wait
     for that check (`on_update = "ignore"`, `health_check = "task_states"`), a restarted exporter needs its `-state-file`
     to know that the check ever passed. Without the file, or if such a check passed only while the exporter was blind,
     only NomadJobServiceFailing warns.
2. **No false "resolved".** The page ends only after the group has served for {RECOVERED_SECONDS:g} s, or was stopped, purged, scaled to
   zero, removed from the job or had its alerts turned off.
   - Allocations that Nomad has stopped do not count towards those {RECOVERED_SECONDS:g} s, unless they had failed first.
   - `auto_revert` can go back to a stopped version of the job, which stops the job. That counts as an outage. To end the
     page, run the job or stop it yourself. It also ends when Nomad collects the stopped job, by default after 4 hours.
     A revert that removes the group, scales it to zero or turns its alerts off ends the page.
   - While a sidecar keeps failing on every allocation, the page stays open for up to {SIDECAR_SECONDS:g} s longer.
   - It stays open through up to {_HOURS:g} hours of blindness, and across a restart of Prometheus.
   - A new team, severity or runbook applies from the next page. If the exporter restarts first, the page is replaced.
   - Start Alertmanager with `{START_DELAY}`, which needs version 0.30. It forgets all alerts in a restart, and
     Prometheus repeats open and ended ones at different times. Without the delay, a notification about several jobs or
     groups can say "resolved" for those that ended earlier, up to a minute before it pages again for the others.
   - When Prometheus cannot reach Alertmanager for over {_EXPIRY_MINUTES} minutes, Alertmanager ends all alerts itself.
   - These warnings resolve once the exporter has been dead for {RESTART_SECONDS:g} s:
     {_PORTABLE}.
     The other alerts about jobs stay open like the page. A restart of Prometheus starts their `for` again, and that time
     counts towards the {_EXPIRY_MINUTES} minutes.
3. **No false page.** NomadJobDown does not fire without such an outage. No page about the leader or the quorum fires
   while writes succeed.
   - A check that is pending again, as after a restart of its client, keeps its last result.
   - If the job was both stopped and started again while no exporter ran, only the exporter's state file shows that the
     page is over. Without the file, the page stays open or comes back until the group has served for {RECOVERED_SECONDS:g} s.
4. **Never blind in silence.** A warning is received within {{warned:g}} s: OutriderExporterDown if the exporter is dead or its
   target is gone, OutriderJobsUnwatched if it runs and cannot see. OutriderBlind pages after {{paged:g}} minutes in which no
   exporter can read the region's jobs.
   - While a majority of the servers tells the exporter that there is no leader, the alerts about the leader and the
     quorum report it instead. If Prometheus cannot reach most servers, a quorum alert or NomadMetricsMissing fires instead.
   - A target that is gone is reported for {_HOURS:g} hours. A target that Prometheus never had is not reported.
   - If the only Prometheus or Alertmanager is dead, only the dead-man's switch, Watchdog, shows it.
5. **The notification names what broke.** The job is in the title. Namespace, group and cause are in the text, and the
   silence link covers that job alone.
   - If more than {TOGETHER_JOBS} jobs go down within {TOGETHER_SECONDS:g} s of a job, its page has the label `together="yes"` until it ends.
     A job whose own page ended in the last {ALONE_SECONDS / 60:g} minutes gets its own again, unless over {TOGETHER_JOBS} such jobs are down.
     Operators get the labelled pages in one notification, which lists the jobs that are down. Receivers with `teams` still get one for each job.
   - While the exporter is dead, a repeated notification says so and has no cause.
"""


def promises(settings: RuleSettings) -> str:
    """Return the section of the page, in Markdown."""
    rules = rule_set(settings)
    warnings = (blindness.EXPORTER_DOWN, blindness.JOBS_UNWATCHED)
    return _TEXT.format(
        warned=max(rules.alert(spec.alert).promised_seconds(settings.times) for spec in warnings),
        paged=rules.alert(blindness.BLIND.alert).hold_seconds / 60,
    )

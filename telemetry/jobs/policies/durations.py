"""Every duration of the policies about task groups, each with its reason.

The thresholds that an operator can set under `rules` are in `telemetry/alerting/alerts.py`.
`RECOVERED_SECONDS` is in `telemetry/alerting/health.py`, because the alert records need it too.
"""

from telemetry.nomad.defaults import STEADY_SECONDS as DEFAULT_MIN_HEALTHY_TIME

# Whether a group works. All policies share this and `RECOVERED_SECONDS`, through `steadiness`.

SERVED_SECONDS = DEFAULT_MIN_HEALTHY_TIME
"""A new group or a replacement has succeeded once it ran this long: Nomad's default `min_healthy_time`."""

# The page. The grace period of a replacement is the job's own `healthy_deadline`.

DOWN_AFTER_SECONDS = 30.0
"""An outage pages after this long, unless the job sets `outrider_down_after`.

It is long enough for one task restart: Nomad waits 15 s plus up to 25 % jitter.
"""
UNPLACED_SECONDS = 10.0
"""A replacement that waits longer for a client gets no grace period. With room, the scheduler places it at once."""
REBOOT_SECONDS = 90.0
"""A page waits this much longer after a reboot. All tasks start at once, and some fail until those that they need are up.

Nomad's default policies need 35 s for two restarts, and 30 s more for a replacement.
"""
SIDECAR_SECONDS = 45.0
"""A failing sidecar keeps a page open this much longer. With Nomad's defaults, it fails its allocation after 35 s."""
WARM_UP_SECONDS = 45.0
"""A process without saved state resolves no page for this long, so it can first read the checks and reopen the page."""
ENDED_SECONDS = 200.0
"""A resolved page is exported this long. That exceeds the time Alertmanager keeps an alert while Prometheus is down."""

# Outages that `serve` could not see.

GATHER_MISSED_SECONDS = 60.0
"""Their message waits at most this long for other jobs. By then, those have recovered or have their own page."""
MISSED_SECONDS = 3_600.0
"""A process offers them for this long, in case it takes over from a peer that has not reported them."""

# Warnings.

WELL_SECONDS = 300.0
"""A run this long without a failure resets the count of failures, so that rare crashes do not add up to a loop."""
LOOP_GAP_SECONDS = 90.0
"""Restarts by a template form a loop if they are at most this far apart. That includes data that changes every minute."""
TEMPLATE_LOOP_SECONDS = 300.0
"""Such a loop warns after this long. A few restarts are normal while a service that the template reads is deployed."""
SLOW_TEMPLATE_LOOP_SECONDS = 1_200.0
"""Restarts by a template that are up to `WELL_SECONDS` apart warn after this long. A secret with a short lease does that."""
FOLLOW_SECONDS = 60.0
"""A restart by a template this soon after a change of a service follows that change. It allows for checks and `splay`."""
LOOP_RESTARTS = 4
"""Other restarts that are up to `WELL_SECONDS` apart warn at this count. No deployment explains a new token."""
REVERTED_SECONDS = 80.0
"""After a revert, a run this long resets the count. It outlasts a crash after a minute, and ends the warning in 100 s."""
REVERTED_MARGIN = 1.25
"""That run must also be this many times as long as the longest run that failed."""
OOM_SECONDS = 3_600.0
"""An out-of-memory kill counts this long, because a leak needs time to fill the memory again."""
REPLACED_SECONDS = 300.0
"""A starting allocation is not missing for this long: Nomad's default `healthy_deadline`."""
FIRST_PROGRESS_SECONDS = 600.0
"""The deadline of a deployment that has not placed anything yet: Nomad's default `progress_deadline`."""
ROLLED_BACK_SECONDS = 3_600.0
"""An automatic revert is reported this long. The job works again, so no other event would end the warning."""

# Warnings and down time.

UNREADABLE_SECONDS = 60.0
"""Checks that cannot be read for this long warn, and make the time unknown. A dead client is marked lost sooner."""

# Causes, in alerts and in `why`.

SKEW_SECONDS = 2.0
"""Events this close count as simultaneous, because the clocks of servers and clients differ."""
UNDATED_SECONDS = 20.0
"""A failing check or a lost client can be noticed this much later than the jobs that it breaks."""
SHUTDOWN_SECONDS = 180.0
"""A shutdown can end a task this long before the next boot. systemd waits 90 s for a unit, and the firmware needs time."""
BOOT_SECONDS = 600.0
"""Nomad can report a task's end this long after the boot, because it notices the end only when its agent starts."""
DOCKER_STOP_SECONDS = 15.0
"""Docker stops all containers within this time: its default `shutdown-timeout`."""
SUSPECT_SECONDS = 3_600.0
"""`serve` reads the versions of a failing job only this long after a submission, which limits its requests."""
PLACED_SECONDS = 30.0
"""A placement this soon after a submission is the version's first. The scheduler needs only seconds."""
BLAME_SECONDS = 900.0
"""Without deployments, a version is blamed only for failures this soon after its submission. That allows a slow pull."""
ATTEMPTED_FIX_SECONDS = 120.0
"""A version that is submitted this soon after a failure, and fails the same way, did not cause the failures."""
STREAK_GAP_SECONDS = 3_900.0
"""Failures further apart are two incidents: Nomad's longest default delay before it reschedules is an hour."""
PRESTART_SECONDS = 15.0
"""`why` blames a prestart task that has run this long. A shorter wait is a normal start."""

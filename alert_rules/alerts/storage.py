"""Alerts about CSI plugins and volumes. They use `outrider serve`, because Nomad has no metrics for them."""

from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import Special, decided
from alert_rules.texts.causes import CAUSE
from alert_rules.texts.views import JOBS
from telemetry.alerting import alerts
from telemetry.nomad.source import LIST_SECONDS

CSI_UNHEALTHY = decided(
    alerts.CSI_UNHEALTHY,
    group=Group.CAPACITY,
    onset=Onset(scrapes=1, seconds=LIST_SECONDS),
    promise=Promise(645),
    hold_why="A plugin is unavailable for a while when it is updated, or when its client is drained or restarted.",
    special=Special(hold_is_stated=True),
    summary="CSI plugin $plugin of Nomad cluster $cluster is unhealthy in region $region.",
    description=f"""
    {CAUSE} This has lasted longer than $hold. Tasks that need the plugin's volumes may not start.
    """,
    dashboard=JOBS,
    panels=("Jobs", "Blocked placements"),
    fault="csi-plugin-silent",
)

ALERTS = (CSI_UNHEALTHY,)

"""Alerts about the service catalogs of Nomad and Consul."""

from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import Special, decided
from alert_rules.texts.causes import CAUSE
from alert_rules.texts.views import JOBS
from telemetry.alerting import alerts
from telemetry.watching.polling.instances import ROUND_SECONDS

STALE_INSTANCE = decided(
    alerts.STALE_INSTANCE,
    group=Group.REGIONS,
    onset=Onset(scrapes=1, seconds=3 * ROUND_SECONDS),
    promise=Promise(196),
    hold_why="A client compares its services with Consul every 30 s, and retries a failed removal.",
    special=Special(suggests_why=False),
    summary="Service instance $registration is still registered, but its allocation is gone"
    " (namespace $namespace, cluster $cluster, region $region).",
    description=f"Remove the instance from the catalog, because it still receives traffic. {CAUSE}",
    dashboard=JOBS,
    panels=("Jobs",),
    no_fault="Nomad leaves an instance behind only in a race. The simulated region does it.",
)

ALERTS = (STALE_INSTANCE,)

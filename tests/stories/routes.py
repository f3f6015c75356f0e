"""The three configurations of Alertmanager. A user's file goes through the product's own merge."""

from tests.stories.events import Routes, Setup
from tests.telemetry.recovery.installations import TEAM, installed

OWN_INTERVAL_SECONDS = 300.0
"""The `group_interval` of a user's route. It is Alertmanager's default."""
_GENERATED = f"""\
receivers:
- {{name: operators, webhook: {{url: "http://192.0.2.210/"}}}}
- {{name: {TEAM}, webhook: {{url: "http://192.0.2.211/"}}, teams: [{TEAM}]}}
"""
_BORROWED = "receivers: [{name: operators, existing: {receiver: oncall}}]\nfollow_routes: false"
"""The operators get the team's alerts too."""
_USERS_FILE = f"""\
route:
  receiver: oncall
  group_by: [alertname, team]
  group_wait: 5s
  group_interval: 5m
  repeat_interval: 4h
  routes:
  - {{matchers: [severity="none"], receiver: nobody}}
  - {{matchers: [team="{TEAM}"], receiver: {TEAM}, group_by: [alertname, team], group_interval: 5m}}
receivers:
- name: nobody
- {{name: oncall, webhook_configs: [{{url: "http://192.0.2.210/"}}]}}
- {{name: {TEAM}, webhook_configs: [{{url: "http://192.0.2.211/"}}]}}
"""


def installation_of(routes):
    """With only the user's routes, the team's alerts do not reach the operators."""
    if routes is Routes.GENERATED:
        return installed(_GENERATED)
    return installed(_BORROWED if routes is Routes.OWN_FOR_TEAM else "receivers: []", _USERS_FILE)


def is_own_route(plan, audience):
    """Return whether a route of the user brings the messages to *audience*."""
    own = {Routes.OWN, Routes.OWN_FOR_TEAM} if audience == TEAM else {Routes.OWN}
    return plan.setup is not Setup.NOTIFY and plan.routes in own

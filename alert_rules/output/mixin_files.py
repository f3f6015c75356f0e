"""The files of the mixin: rules, and the few lines of configuration that they need."""

from importlib import resources

from alert_rules.choices.settings import Choice, RuleSettings, Severity
from alert_rules.mixin.rules import inhibit_rules, mixin_file, mixin_settings
from alert_rules.output.yaml_files import GENERATED, rules_yaml, to_yaml
from alert_rules.queries.dialect import CLIENT_ROLE, SERVER_ROLE

RULES_FILE = "mixin/nomad.rules.yml"
TEST_FILE = "mixin/nomad.rules.test.yml"
PROMETHEUS_FILE = "mixin/prometheus.yml"
ALERTMANAGER_FILE = "mixin/alertmanager.yml"

_PROMETHEUS = """\
# An example. Add these lines to your prometheus.yml, with the addresses of your agents.
rule_files: [nomad.rules.yml]
scrape_configs:
- job_name: nomad
  metrics_path: /v1/metrics
  params: {format: [prometheus]}
  static_configs:
  - targets: ["server-1:4646", "server-2:4646", "server-3:4646"]
    labels: {cluster: nomad, region: global, role: server}
  - targets: ["client-1:4646", "client-2:4646"]
    labels: {cluster: nomad, region: global, role: client}
"""
_TESTED_ALERTS = ("NomadQuorumAtRisk", "NomadQuorumLost", "NomadNoLeader", "NomadTwoLeaders", "NomadManyClientsDown")
_TESTED_SECONDS = 1_200.0
_INHIBITIONS = "# Add these rules to your alertmanager.yml. Without them, one outage sends several notifications.\n"


def mixin_files(settings: RuleSettings) -> dict[str, str]:
    """Return the text of each file by its path. An operator with other labels has a scrape configuration already."""
    files = {
        RULES_FILE: rules_yaml(*mixin_file(settings)),
        ALERTMANAGER_FILE: to_yaml({"inhibit_rules": inhibit_rules(settings)}, _INHIBITIONS),
    }
    if not settings.label_names and not settings.dialect.tells_roles_otherwise:
        files[PROMETHEUS_FILE] = GENERATED + _PROMETHEUS
    if _fits_the_test(mixin_settings(settings)):
        files[TEST_FILE] = GENERATED + resources.read_text(
            "alert_rules.mixin", "nomad.rules.test.yml", encoding="utf-8"
        )
    return files


def _fits_the_test(settings: RuleSettings) -> bool:
    """Return whether the scenarios hold for *settings*. They have our labels, and expect the default alerts."""
    has_selectors = SERVER_ROLE in settings.selectors or CLIENT_ROLE in settings.selectors
    if has_selectors or settings.label_names:
        return False
    choices = [settings.choices.get(alert, Choice()) for alert in _TESTED_ALERTS]
    has_other_pages = any(choice.severity is Severity.CRITICAL for choice in settings.choices.values())
    if has_other_pages or any(choice != Choice() for choice in choices):
        return False
    return settings.windows.servers_seconds >= _TESTED_SECONDS

"""The files of the mixin: rules, and the few lines of configuration that they need."""

from alert_rules.choices.settings import RuleSettings
from alert_rules.mixin import inhibit_rules, mixin_file
from alert_rules.output.yaml_files import GENERATED, rules_yaml, to_yaml

RULES_FILE, PROMETHEUS_FILE, ALERTMANAGER_FILE = (
    "mixin/nomad.rules.yml",
    "mixin/prometheus.yml",
    "mixin/alertmanager.yml",
)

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
_INHIBITIONS = "# Add these rules to your alertmanager.yml. Without them, one outage sends several notifications.\n"


def mixin_files(settings: RuleSettings) -> dict[str, str]:
    """Return the text of each file by its path. An operator with other labels has a scrape configuration already."""
    files = {
        RULES_FILE: rules_yaml(*mixin_file(settings)),
        ALERTMANAGER_FILE: to_yaml({"inhibit_rules": inhibit_rules(settings)}, _INHIBITIONS),
    }
    if not settings.label_names and not settings.dialect.tells_roles_otherwise:
        files[PROMETHEUS_FILE] = GENERATED + _PROMETHEUS
    return files

"""The receivers that an Alertmanager notifies, by its loaded configuration."""

import pytest

from compose.alertmanager_api.notified import read_routing

CONFIG = r"""
route:
  receiver: nobody
  routes:
  - receiver: pager
    matchers: [severity="critical", cluster=~"prod|us-.*"]
    continue: true
  - match: {severity: critical}
    receiver: "null"
    routes:
    - receiver: mail
      match_re: {team: "a|b"}
  - receiver: chat
    matchers: ['severity!="critical"', 'note!~"a \"b\".*"']
receivers:
- name: nobody
- {name: "null", labels: {name: "null"}}  # Alertmanager 0.33 adds the labels.
- {name: pager, pagerduty_configs: [{routing_key: <secret>}]}
- {name: mail, email_configs: [{to: a@example.com}]}
- {name: chat, webhook_configs: [{url: <secret>}]}
"""


@pytest.mark.parametrize(
    ("labels", "receivers"),
    [
        ({"severity": "critical", "cluster": "us-1", "team": "a"}, ("pager", "mail")),
        ({"severity": "critical", "cluster": "us-1"}, ("pager",)),
        ({"severity": "critical", "cluster": "test"}, ()),
        ({"severity": "warning"}, ("chat",)),
        ({"severity": "warning", "note": 'a "b" c'}, ()),
    ],
)
def test_an_alert_finds_its_receivers_as_in_alertmanager(labels, receivers):
    """
    Patterns match whole values, a child without `continue` ends the search, and an empty receiver notifies nobody.
    """
    routing = read_routing({"config": {"original": CONFIG}, "versionInfo": {"version": "0.28.1"}})

    assert receivers == routing.notified(labels)


@pytest.mark.parametrize("status", [None, [], {"config": {"original": "{}"}}, {"config": {"original": "a: ["}}])
def test_another_answer_is_refused(status):
    """Such as that of a Prometheus, or a page."""
    with pytest.raises(ValueError, match=r"not an Alertmanager status|this is not YAML"):
        read_routing(status)

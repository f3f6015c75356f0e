"""The open pages whose group key a merge changes are named, from what a real Alertmanager has loaded."""

from datetime import UTC, datetime, timedelta

import pytest
import yaml

from compose.alertmanager_api.api import Alertmanagers
from compose.alertmanager_api.group_keys import regrouping_warnings
from compose.install.builder.generate import MERGED_FILE, merged_alertmanager
from compose.settings.file import parse_settings
from tests.harness.monitoring import run_alertmanager
from tests.tools import find

SETTINGS = """\
cluster: demo
servers: [{name: s, address: '127.0.1.1:4646'}]
receivers: [{name: ops, existing: {receiver: ops}}]
"""
THEIRS = """\
route:
  receiver: ops
  routes:
  - {receiver: ops, match: {team: infra}}
  - {receiver: shop, match_re: {team: 'shop|till\\d'}, continue: true}
  - {receiver: web, matchers: [team=web], continue: true}
  - {receiver: ops}
receivers:
""" + "".join(
    f"- {{name: {name}, webhook_configs: [{{url: 'http://127.0.0.1:1'}}]}}\n" for name in ("ops", "shop", "web")
)


@pytest.mark.parametrize("program", find("alertmanager"), ids=str)
def test_only_a_page_that_leaves_its_group_is_named(program, tmp_path):
    """The loaded copy of one team's route has that team's own `group_by`."""
    file, now = tmp_path / "alertmanager.yml", datetime.now(UTC)
    file.write_text(THEIRS)
    merged = merged_alertmanager(parse_settings(SETTINGS), file)[MERGED_FILE]
    loaded = yaml.safe_load(merged.replace("receiver: web\n", "receiver: web\n        group_by: [alertname]\n"))
    file.write_text(yaml.safe_dump(loaded))
    with run_alertmanager(program.path, file, tmp_path / "data") as server:
        address = f"127.0.0.1:{server.port}"
        for team in ("", "shop", "web"):
            labels = {"alertname": "NomadJobDown", "severity": "critical", "cluster": "demo", "exported_job": "j"}
            texts = {"summary": f"A job of {team} is down."}
            Alertmanagers([address]).send_alert(labels | {"team": team}, texts, now, now + timedelta(minutes=5))
        settings = parse_settings(f"{SETTINGS}alertmanager: '{address}'\n")

        [warning] = regrouping_warnings(settings, merged)

    assert warning.startswith("This open page leaves its group at web,")
    assert warning.endswith("NomadJobDown: A job of web is down.")
    [unknown] = regrouping_warnings(settings, merged)
    assert unknown.startswith("Cannot tell")

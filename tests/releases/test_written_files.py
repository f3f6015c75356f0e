"""The files that a release's commands wrote are read again.

`written/alertmanager.yml` is `THEIRS` after the release merged its `compose/outrider.yaml` into it. `written/cluster.json`
has the options of a local cluster with five servers.
"""

from pathlib import Path

import pytest
import yaml

from compose.install.builder.generate import MERGED_FILE, merged_alertmanager
from compose.lab.local.config import recall
from compose.settings.file import parse_settings

THEIRS = "route:\n  receiver: theirs\nreceivers:\n  - name: theirs\n"
SETTINGS = Path(__file__).parents[2] / "compose/outrider.yaml"
WRITTEN = sorted(Path(__file__).parent.glob("*/written"))

pytestmark = pytest.mark.parametrize("written", WRITTEN, ids=lambda folder: folder.parent.name)


def merged(file):
    return yaml.safe_load(merged_alertmanager(parse_settings(SETTINGS.read_text()), file)[MERGED_FILE])


def test_a_merge_replaces_all_that_the_release_merged(written, tmp_path):
    (theirs := tmp_path / "alertmanager.yml").write_text(THEIRS)

    assert merged(theirs) == merged(written / "alertmanager.yml")


def test_the_local_cluster_keeps_its_options(written):
    assert 5 == recall(written).servers

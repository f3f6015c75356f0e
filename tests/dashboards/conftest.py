"""What tests of dashboards share: a browser, and Grafana's own code."""

import pytest

from tests.dashboards import grafana_data
from tests.dashboards.chromium import NoChromium, fetch


@pytest.fixture(scope="session")
def chromium():
    """Make sure that there is a Chromium: Debian's is unpacked where none is. Only a machine that can have none skips."""
    try:
        fetch()
    except NoChromium as error:
        pytest.skip(f"no pictures of the dashboards: {error}")


@pytest.fixture(scope="session")
def node():
    """Node.js with `@grafana/data`. Its installation takes too long for CI."""
    return grafana_data.find() or pytest.skip("@grafana/data is not installed: `make dashboards-grafana` installs it")

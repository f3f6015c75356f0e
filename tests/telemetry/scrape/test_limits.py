"""How many samples a scrape gives, held against recorded scrapes of a real Nomad."""

from pathlib import Path

import pytest

from telemetry.catalogue import TARGET_LABELS
from telemetry.scrape.description import AgentRole
from telemetry.scrape.limits import LABEL_LIMIT, MARGIN, Size, predicted_samples, sample_limits
from telemetry.shared.scraped import read_exposition

ROOT = Path(__file__).parents[3]

RECORDED = {"jobs": 7, "task_groups_per_job": 1, "tasks_per_client": 4}
"""Jobs of the recorded cluster; its client ran three tasks."""


@pytest.mark.parametrize(("role", "samples"), [(AgentRole.SERVER, 734), (AgentRole.CLIENT, 312)])
def test_a_recorded_scrape_has_no_more_samples_than_predicted(role, samples):
    """A leader of Nomad 2.0.5 with seven jobs exported 734 samples, and a client with three tasks 312."""
    assert samples <= predicted_samples(role, Size(**RECORDED))


def test_a_limit_leaves_room():
    """It is the prediction times a margin, so that only an accident reaches it."""
    size = Size(jobs=500, tasks_per_client=200)

    for role, limit in sample_limits(size).items():
        assert MARGIN * predicted_samples(role, size) <= limit


@pytest.mark.parametrize("scrape", ["leader", "follower", "client", "acl"])
def test_a_recorded_sample_has_a_third_of_the_labels_allowed_at_most(scrape):
    """Its own, those that the target adds, and the name, which Prometheus counts among them."""
    samples = read_exposition((ROOT / f"tests/golden/nomad-2.0.5/{scrape}.prom").read_text()).samples

    most = max(len(sample.labels) for sample in samples)

    assert MARGIN * (1 + most + len(TARGET_LABELS)) <= LABEL_LIMIT
    assert f"may have {LABEL_LIMIT} labels" in (ROOT / "docs/operate/scraping.md").read_text()


def test_each_client_is_several_series_of_the_leader():
    """
    It counts refused plans by client, a tracker scores each, and with access control calls are counted by caller, of
    which there are several kinds; a client's own scrape does not grow with the others.
    """
    few, many = (Size(jobs=10, tasks_per_client=10, clients=clients) for clients in (100, 5_000))

    assert (2 + 8) * 4_900 == predicted_samples(AgentRole.SERVER, many) - predicted_samples(AgentRole.SERVER, few)
    assert predicted_samples(AgentRole.CLIENT, many) == predicted_samples(AgentRole.CLIENT, few)


def test_a_size_of_nothing_is_refused():
    """A cluster without jobs could have no limit."""
    with pytest.raises(ValueError, match="jobs is 0; it must be at least 1"):
        Size(jobs=0, tasks_per_client=1)

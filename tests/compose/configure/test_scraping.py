"""How an existing Prometheus calls the agents, from its targets."""

import pytest

from compose.inspection.check.facts import ScrapeTarget
from compose.install.configure.found import ConfigureError, FoundCluster, FoundRegion, Server
from compose.install.configure.scraping import scraping_of

SERVERS = tuple(Server(name=f"s{n}", address=f"10.0.0.1{n}:4646", datacenter="dc1") for n in (1, 2, 3))
CLUSTER = FoundCluster(
    version="1.9.7",
    has_acl=False,
    regions=(FoundRegion(name="global", servers=SERVERS, clients={"c1": "10.0.0.21", "c2": "10.0.0.22"}),),
)
SERVER_URLS = [server.address for server in SERVERS]
CLIENT_URLS = ["10.0.0.21:4646", "10.0.0.22:4646"]


def target(address, interval=10.0, **labels):
    given = {"instance": address, "job": "nomad"} | labels
    return ScrapeTarget(
        url=f"http://{address}/v1/metrics?format=prometheus",
        pool="nomad",
        labels=given,
        health="up",
        error="",
        interval_seconds=interval,
    )


def test_one_job_for_all_agents_is_the_selector_of_both():
    """As in Nomad's own example: no label of ours, and nothing but the list of servers tells who is one."""
    found = scraping_of(CLUSTER, [target(address) for address in SERVER_URLS + CLIENT_URLS])

    assert {"servers": 'job="nomad"', "clients": 'job="nomad"'} == found.selectors
    assert {"cluster": "", "region": ""} == found.labels
    assert 10.0 == found.interval_seconds


def test_a_label_that_parts_servers_from_clients_is_used():
    """One job with a label of the operator's own, and the environment as the name of the cluster."""
    targets = [target(address, env="prod", tier="control") for address in SERVER_URLS]
    targets += [target(address, env="prod", tier="worker") for address in CLIENT_URLS]

    found = scraping_of(CLUSTER, targets)

    assert {"servers": 'job="nomad", tier="control"', "clients": 'job="nomad", tier="worker"'} == found.selectors
    assert {"cluster": "env", "region": ""} == found.labels
    assert "prod" == found.cluster


def test_jobs_of_their_own_are_selectors():
    """Several jobs become one matcher, in which their names are no pattern."""
    targets = [target(address, job=f"nomad.{address[-6]}") for address in SERVER_URLS]
    targets += [target(address, job="workers") for address in CLIENT_URLS]

    found = scraping_of(CLUSTER, targets)

    assert {"servers": r'job=~"nomad\\.1|nomad\\.2|nomad\\.3"', "clients": 'job="workers"'} == found.selectors


def test_our_own_labels_need_no_words():
    """A Prometheus with the scrape jobs that `outrider build` wrote."""
    ours = {"cluster": "prod", "region": "global"}
    targets = [target(address, **ours, role="server") for address in SERVER_URLS]
    targets += [target(address, **ours, role="client") for address in CLIENT_URLS]

    found = scraping_of(CLUSTER, targets)

    assert ({}, {}, "prod") == (found.labels, found.selectors, found.cluster)


def test_a_server_is_called_as_its_target_is():
    """Scraped by its name in DNS and relabelled: the rules know it by the label `instance`."""
    found = scraping_of(CLUSTER, [target("s1.example.com:4646", instance="nomad one")])

    assert {"10.0.0.11:4646": ("nomad one", "s1.example.com:4646")} == found.names


def test_another_cluster_in_the_same_job_needs_a_label():
    """Else its servers would count as ours; nothing is written that would be wrong."""
    targets = [target(address) for address in [*SERVER_URLS, "10.9.9.9:4646"]]

    with pytest.raises(ConfigureError, match=r"10\.9\.9\.9.* tell your clusters apart\. Add a `cluster` label"):
        scraping_of(CLUSTER, targets)


def test_a_prometheus_without_agents_scrapes_none():
    """What other programs serve at other paths is not Nomad's."""
    other = ScrapeTarget(
        url="http://10.0.0.11:9100/metrics", pool="node", labels={}, health="up", error="", interval_seconds=15.0
    )

    assert scraping_of(CLUSTER, [other]) is None

"""`outrider configure --cluster` with several clusters whose agents and regions have the same names."""

import json
import re
import uuid
from contextlib import ExitStack
from urllib.parse import urlsplit

import pytest
from click.testing import CliRunner

from compose.commands import configure as command
from compose.install.builder.carried import for_serve
from compose.install.builder.job import job_files
from compose.install.configure.ask_nomad import ask_nomad
from compose.install.deploy.prepare import configuration
from compose.settings.file import load_settings, parse_settings
from telemetry.nomad.guessing import http_addresses
from tests.certificates import Authority, plain_context
from tests.compose.check.fakes import Answer, serving
from tests.compose.configure.test_configure_command import configure, own_agent


def new_agent(url):
    """Return the answers of a cluster with ACLs, whose one server has a new ID."""
    paths = own_agent(url, ACL={"Enabled": True})
    gossip = json.loads(paths["/v1/agent/members"].body)
    gossip["Members"][0]["Tags"]["id"] = str(uuid.uuid4())
    return paths | {"/v1/agent/members": Answer(json.dumps(gossip))}


@pytest.fixture
def nomad():
    with ExitStack() as stack:

        def serve(context=None):
            paths = {}
            url = stack.enter_context(serving(paths, context))
            paths |= new_agent(url)
            return url

        yield serve


@pytest.fixture
def file(tmp_path):
    return tmp_path / "outrider.yaml"


@pytest.fixture
def tokens(monkeypatch):
    """The address and the file's name of each token that would be created or checked."""
    calls = []
    monkeypatch.setattr(
        command, "create_token", lambda api, _, path, *__, **___: calls.append((api.address, path.name)) or ""
    )
    return calls


def add(file, name, url, *flags):
    done = configure(file.parent, "--cluster", name, "--nomad", url, *flags)
    assert 0 == done.exit_code, done.output
    return load_settings(file)


def refusal(file, *flags):
    before = file.read_text()
    done = configure(file.parent, *flags)
    assert (True, before) == (done.exit_code != 0, file.read_text()), done.output
    return done.output


def test_each_cluster_keeps_its_token_tls_and_options(nomad, file, tokens):
    server = Authority(file.parent / "tls").certificate("server")
    tls = ["--ca-cert", server.ca, "--client-cert", server.certificate, "--client-key", server.key]
    production, staging = nomad(plain_context(server, server_side=True)), nomad()
    add(file, "production", production, "--create-token", str(file.with_name("p")), *tls)
    add(file, "staging", staging, "--create-token", str(file.with_name("s")))
    settings = add(file, "test", nomad())

    again = [configure(file.parent, "--cluster", name).output for name in ("production", "staging", "test")]

    regions = settings.description.regions
    assert ["https", "http", "http"] == [settings.description.access_of(each).scheme for each in regions]
    assert ["p", "s", "nomad-token-test"] == [settings.token_file_of(each).rpartition("/")[2] for each in regions]
    assert [(production, "p"), (staging, "s")] * 2 == tokens
    assert all("is up to date" in output for output in again), again
    assert "token file of cluster production" in refusal(
        file, "--cluster", "test", "--create-token", str(file.with_name("p"))
    )


def test_an_edited_file_without_ids_keeps_its_edits(nomad, file):
    production = nomad()
    configure(file.parent, "--nomad", production)
    text = re.sub(r", id: [\w-]+}", "}  # rack 4", file.read_text()).replace("cluster: nomad", "cluster: live  # ours")
    text = text.replace("127.0.0.1:4650", "127.0.0.1:4999  # firewall")
    file.write_text(text + "scrape: {timeout: 3s, token_file: /scrape}\nconsul_checks: {server: '127.0.0.1:8501'}\n")
    assert "already listed as live" in refusal(file, "--cluster", "staging", "--nomad", production)

    add(file, "staging", nomad())
    settings = add(file, "live", production)

    live, staging = settings.description.regions
    assert ("live", 3, ("127.0.0.1:4999",)) == (
        settings.cluster,
        settings.description.scrape_timeout_seconds,
        settings.serve.addresses,
    )
    assert ("/scrape", "") == (live.access.token_file, staging.access.token_file)
    assert all(kept in settings.source for kept in ("# rack 4", "# ours", "# firewall", "\n    consul_checks:"))


@pytest.mark.parametrize(
    "text", ["cluster: live\nservers: [SERVER]\n", "clusters:\n- {name: live, servers: [SERVER]}\n"]
)
def test_a_cluster_is_added_to_a_file_written_by_hand(nomad, file, text):
    file.write_text(text.replace("SERVER", "{name: a, address: '127.0.0.1:1'}"))

    assert ["live", "staging"] == list(add(file, "staging", nomad()).description.clusters)


def test_other_servers_at_the_same_address_need_replace(file):
    paths = {}
    with serving(paths) as url:
        paths |= new_agent(url)
        [old] = add(file, "production", url).description.regions
        file.write_text(file.read_text().replace("dc1", "edited"))
        paths |= new_agent(url)

        assert "shares no server" in refusal(file)
        assert "add --replace" in refusal(file, "--cluster", "production")
        [new] = add(file, "production", url, "--replace").description.regions

    assert old.servers[0].raft_id != new.servers[0].raft_id
    assert "--replace" not in file.read_text()


def test_a_renamed_entry_keeps_its_options(nomad, file):
    add(file, "production", nomad())
    add(file, "staging", staging := nomad())
    file.write_text(file.read_text().replace("name: staging", "name: qa"))

    assert f"read cluster qa at {staging}" in configure(file.parent, "--cluster", "qa").output
    assert "read cluster qa" in configure(file.parent, "--nomad", staging).output
    assert "already listed as qa" in refusal(file, "--cluster", "production", "--nomad", staging)


def test_the_token_of_a_shell_that_points_at_staging_stays_out_of_production(nomad, file, monkeypatch):
    add(file, "production", production := nomad())
    add(file, "staging", staging := nomad())
    sent = []
    monkeypatch.setattr(command, "ask_nomad", lambda api, _: sent.append((api.address, api.token)) or ask_nomad(api))

    for name in ("production", "staging"):
        words = ["-f", str(file), "--cluster", name]
        CliRunner().invoke(command.configure_command, words, env={"NOMAD_ADDR": staging, "NOMAD_TOKEN": "secret"})

    assert [(production, ""), (staging, "secret")] == sent


def test_the_job_carries_the_token_of_each_cluster_and_no_shared_one(nomad, file, tokens):
    add(file, "production", nomad(), "--create-token", "/production/token")
    settings = add(file, "staging", nomad(), "--create-token", "/staging/token")

    carried = for_serve(settings.source, settings.deploy)
    inside = parse_settings(configuration(carried.text, {})["outrider.yaml"])

    items = [inside.token_file_of(region).removeprefix("/alloc/secrets/") for region in inside.description.regions]
    assert ["/production/token", "/staging/token"] == [carried.items[item] for item in items]
    assert not any("nomad_token" in job for job in job_files(settings).values())


def test_a_namesake_in_another_region_does_not_get_the_address_of_the_asked_server():
    asked = {"NodeName": "s1", "Region": "eu", "AdvertiseAddrs": {"HTTP": "127.0.0.1:4646"}}
    member = {"Name": "s1.us", "Addr": "127.0.0.2", "Tags": {"region": "us"}}

    assert ["127.0.0.2:4646"] == list(http_addresses(member, asked, ""))


def prometheus_of(**clusters):
    """Serve a Prometheus that has one job for each cluster."""
    targets = []
    for name, url in clusters.items():
        labels = {"job": name, "env": name, "instance": "s2"}
        targets.append(
            {
                "scrapeUrl": f"{url}/v1/metrics",
                "scrapePool": name,
                "labels": labels,
                "health": "up",
                "scrapeInterval": "5s",
            }
        )
    data = {"activeTargets": targets, "activeAlertmanagers": [], "resultType": "vector", "result": []}
    answer = Answer(json.dumps({"status": "success", "data": data | {"yaml": "global: {}"}}))
    return serving({f"/api/v1/{path}": answer for path in ("targets", "alertmanagers", "query", "status/config")})


def test_the_selectors_cover_the_owners_jobs_of_all_clusters(nomad, file):
    production, staging = nomad(), nomad()
    with prometheus_of(production=production, staging=staging) as prometheus:
        add(file, "production", production, "--prometheus", prometheus)
        assert "are labelled staging" in refusal(file, "--cluster", "qa", "--nomad", staging)
        settings = add(file, "staging", staging)

    assert settings.rules.selectors["server"].startswith('job=~"production|staging"')
    assert [urlsplit(url).netloc for url in (production, staging)] == [
        region.servers[0].address for region in settings.description.regions
    ]


@pytest.mark.parametrize("scraped", ["production", "staging"])
def test_a_prometheus_that_scrapes_only_one_cluster_is_refused(nomad, file, scraped):
    urls = {"production": nomad(), "staging": nomad()}
    with prometheus_of(**{scraped: urls[scraped]}) as prometheus:
        add(file, "production", urls["production"], "--prometheus", prometheus)

        assert f"scrape cluster {scraped}, but not" in refusal(file, "--cluster", "staging", "--nomad", urls["staging"])

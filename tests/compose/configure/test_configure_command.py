"""`outrider configure` against recorded answers of a Nomad, on sockets of loopback."""

import json
import ssl
from contextlib import ExitStack
from urllib.parse import urlsplit

import pytest
from click.testing import CliRunner

from compose.commands.configure import configure_command
from compose.install.configure.text import Block
from compose.settings.file import load_settings
from tests.certificates import Authority, plain_context
from tests.compose.check.fakes import Answer, agent_paths, golden, serving

ALERTMANAGER = {
    "/api/v2/status": Answer(
        json.dumps(
            {
                "versionInfo": {"version": "0.28.1"},
                "config": {
                    "original": "route: {receiver: pager}\nreceivers: [{name: pager, webhook_configs: [{url: x}]}, "
                    "{name: 'chat: #1', slack_configs: [{channel: x}]}]"
                },
            }
        )
    )
}


def own_agent(url, **config):
    """Return the answers of the recorded agent, which says that it listens at *url*, alone in its cluster."""
    where = urlsplit(url)
    body = golden("agent-self.json")
    body["config"] |= {"AdvertiseAddrs": {"HTTP": where.netloc}, "NodeName": "s2"} | config
    members = golden("agent-members.json")
    members["Members"] = [member for member in members["Members"] if member["Name"] == "s2.global"]
    return agent_paths("leader", body=body) | {
        "/v1/agent/members": Answer(json.dumps(members)),
        "/v1/regions": Answer('["global"]'),
    }


@pytest.fixture
def nomad():
    """A function that serves such an agent, and returns its URL."""
    with ExitStack() as stack:

        def serve(context=None, **config):
            paths = {}
            url = stack.enter_context(serving(paths, context))
            paths |= own_agent(url, **config)
            return url

        yield serve


def configure(folder, *flags):
    """Run the command on outrider.yaml in *folder*."""
    return CliRunner().invoke(
        configure_command, ["-f", str(folder / "outrider.yaml"), *flags], env={"NOMAD_ADDR": None}
    )


def test_only_a_new_file_drops_the_unused_metrics(nomad, tmp_path, monkeypatch):
    url, file = nomad(), tmp_path / "outrider.yaml"

    def drops():
        assert 0 == configure(tmp_path, "--nomad", url).exit_code
        return load_settings(file).description.drops_unused_metrics

    assert [True, True] == [drops(), drops()]
    file.write_text(file.read_text().replace("drop_unused_metrics: true", "drop_unused_metrics: false"))
    assert not drops()
    file.unlink()
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("compose.install.configure.rewrite.UNUSED_METRICS", Block("group_wait", "5s", ""))
        drops()
    assert not drops()


def test_a_cluster_becomes_settings_that_build(nomad, tmp_path):
    """
    Its server is listed, its clients are found, and the receiver is that of the Alertmanager; the others are offered.
    """
    url = nomad()
    with serving(ALERTMANAGER) as alertmanager:
        done = configure(tmp_path, "--nomad", url, "--alertmanager", alertmanager)

    assert 0 == done.exit_code, done.output
    settings = load_settings(tmp_path / "outrider.yaml")
    [region] = settings.description.regions
    assert [("s2", urlsplit(url).netloc)] == [(server.name, server.address) for server in region.servers]
    assert ["dc1"] == [server.datacenter for server in region.servers]
    assert ((), "http") == (region.clients, settings.description.discovery.value)
    assert ["pager"] == [receiver.name for receiver in settings.rules.receivers]
    assert "  # - name: 'chat: #1'\n" in (tmp_path / "outrider.yaml").read_text()


@pytest.mark.parametrize(("series", "has_note"), [("nomad_raft_state_follower", False), ("nomad_client_uptime", True)])
def test_a_server_that_has_just_started_is_recognised(tmp_path, series, has_note):
    """A Nomad exports Raft's counters at once, and Raft's gauges 10 s later."""
    paths = {}
    with serving(paths) as url:
        paths |= own_agent(url) | {"/v1/metrics": Answer(f"{series} 1\n")}
        done = configure(tmp_path, "--nomad", url)

    assert (0, has_note) == (done.exit_code, "note: server s2" in done.output), done.output


def test_an_agent_that_is_server_and_client_is_listed_as_both(tmp_path):
    """With one name and one address, which its client tells."""
    paths = {}
    with serving(paths) as url:
        where = urlsplit(url).netloc
        node = {"ID": "1", "Name": "s2", "Address": "127.0.0.12", "Status": "ready"}
        paths |= own_agent(url, AdvertiseAddrs={}) | {
            "/v1/nodes": Answer(json.dumps([node])),
            "/v1/node/1": Answer(json.dumps({"HTTPAddr": where})),
        }
        configure(tmp_path, "--nomad", url)

    [region] = load_settings(tmp_path / "outrider.yaml").description.regions
    assert [("s2", where)] == [(agent.name, agent.address) for agent in region.servers_and_clients]


def test_a_second_run_without_options_asks_the_same_nomad(nomad, tmp_path):
    """The file remembers Nomad's address, and no secret."""
    url = nomad()
    configure(tmp_path, "--nomad", url, "--token", "s3cret")
    text = (tmp_path / "outrider.yaml").read_text()

    done = configure(tmp_path)

    assert done.output.splitlines()[0].endswith("is up to date")
    assert text == (tmp_path / "outrider.yaml").read_text()
    assert "s3cret" not in text


def test_certificates_for_names_are_recognised(nomad, tmp_path):
    """`nomad tls cert create` issues them for server.REGION.nomad. Prometheus gets that name and the paths of the files."""
    authority = Authority(tmp_path / "tls")
    own = authority.certificate("cli")
    url = nomad(plain_context(authority.certificate("server"), server_side=True))

    done = configure(
        tmp_path, "--nomad", url, "--ca-cert", own.ca, "--client-cert", own.certificate, "--client-key", own.key
    )

    assert 0 == done.exit_code, done.output
    access = load_settings(tmp_path / "outrider.yaml").description.access
    assert ("https", "{role}.{region}.nomad", str(own.ca)) == (access.scheme, access.server_name, access.ca_file)


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (
            Answer("Permission denied", 403),
            "refused the request with status 403 (Permission denied); give a token with agent:read",
        ),
        (
            Answer("<!DOCTYPE html><p>Log in"),
            (
                "returned a response that is not from Nomad's API. The response may be a proxy's web page. Give the HTTP"
                " address of a Nomad agent"
            ),
        ),
        (Answer("<html>nginx", 502), "refused the request with status 502 (an HTML page)"),
        (Answer("", 302), "redirects the request; give the agent's own address"),
        (Answer('{"Config": {}}'), "is not a Nomad agent"),
        (
            Answer("Client sent an HTTP request to an HTTPS server.", 400),
            "the agent uses TLS, so start the address with https://",
        ),
    ],
)
def test_a_bad_answer_gets_one_sentence(answer, said, tmp_path):
    """With the place, what was said, and what to do; nothing is written."""
    with serving({"/v1/agent/self": answer}) as url:
        done = configure(tmp_path, "--nomad", url)

    [line] = done.output.splitlines()
    assert line.startswith(f"Error: {url}")
    assert said in line
    assert 1 == done.exit_code
    assert not (tmp_path / "outrider.yaml").exists()


def test_the_error_about_an_unknown_authority_has_the_remedy(nomad, tmp_path):
    """The reason is TLS's, the remedy an option."""
    server = Authority(tmp_path / "tls").certificate("server")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(server.certificate, server.key)

    done = configure(tmp_path, "--nomad", nomad(context))

    assert "set --ca-cert to the certificate file of the CA that signed the agent's certificate" in done.output


def test_a_file_written_by_hand_stays(nomad, tmp_path):
    """The command knows nobody's changes there, so it makes none."""
    (tmp_path / "outrider.yaml").write_text("cluster: mine\n")

    done = configure(tmp_path, "--nomad", nomad())

    assert "so the file was not changed; give a new file with -f" in done.output
    assert "cluster: mine\n" == (tmp_path / "outrider.yaml").read_text()


def test_an_old_nomad_gets_a_note(nomad, tmp_path):
    """The file is written, and the note says what to do."""
    done = configure(tmp_path, "--nomad", nomad(Version={"Version": "1.2.6"}))

    assert "runs Nomad 1.2.6, but Outrider's alerts were tested only on 1.3 and later; upgrade Nomad" in done.output


def test_our_own_agent_is_not_taken_for_an_old_nomad(tmp_path):
    """Its version is not compared with those of Nomad."""
    paths = {}
    with serving(paths) as url:
        paths |= own_agent(url, Version={"Version": "0.1.0"})
        body = json.loads(paths["/v1/agent/self"].body)
        body["stats"]["runtime"]["version"] = "python3.13"
        paths["/v1/agent/self"] = Answer(json.dumps(body))
        done = configure(tmp_path, "--nomad", url)

    assert "upgrade Nomad" not in done.output
    assert "# The cluster runs Outrider's agent 0.1.0." in (tmp_path / "outrider.yaml").read_text()


def test_a_receiver_in_the_file_is_seen(nomad, tmp_path):
    """The note that nobody is notified ends once the operator has written one."""
    file = tmp_path / "outrider.yaml"
    first = configure(tmp_path, "--nomad", nomad())
    file.write_text(file.read_text().replace("receivers: []", "receivers: [{name: a, webhook: {url: 'http://a/'}}]"))

    assert "nobody is notified yet" in first.output
    assert "nobody is notified yet" not in configure(tmp_path).output


def test_a_receiver_can_be_chosen_without_an_edit(nomad, tmp_path):
    """The choice is remembered, and a wrong name gets the right ones."""
    with serving(ALERTMANAGER) as alertmanager:
        wrong = configure(tmp_path, "--nomad", nomad(), "--alertmanager", alertmanager, "--receiver", "chat")
        configure(tmp_path, "--nomad", nomad(), "--alertmanager", alertmanager, "--receiver", "chat: #1")
        configure(tmp_path)

    assert "choices for --receiver: pager, chat: #1" in wrong.output
    assert ["chat: #1"] == [each.name for each in load_settings(tmp_path / "outrider.yaml").rules.receivers]


@pytest.mark.parametrize(
    ("pool", "found_at"), [("outrider/nomad/nomad-server", ""), ("nomad-server", "http://a/targets?role=server")]
)
def test_our_own_scrape_jobs_are_not_taken_for_the_operators(nomad, tmp_path, pool, found_at):
    """Otherwise a second run would turn off the discovery of clients."""
    url = nomad()
    target = {"scrapeUrl": f"{url}/v1/metrics", "scrapePool": pool, "discoveredLabels": {"__meta_url": found_at}}
    data = {"activeTargets": [target | {"scrapeInterval": "5s"}], "activeAlertmanagers": []}
    data |= {"resultType": "vector", "result": []}
    answer = Answer(json.dumps({"status": "success", "data": data}))
    with serving({f"/api/v1/{path}": answer for path in ("targets", "alertmanagers", "query")}) as prometheus:
        configure(tmp_path, "--nomad", url, "--prometheus", prometheus, "--external-labels", "none")

    assert "http" == load_settings(tmp_path / "outrider.yaml").description.discovery.value

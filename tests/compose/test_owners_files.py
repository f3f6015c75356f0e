"""A merge and its removal leave the operator's alerts, times, comments and templates as they are."""

import random
from pathlib import Path

import pytest
import yaml

from compose.alertmanager_api.notified import Routing
from compose.install.builder import forecast, generate, undo
from compose.install.builder.apply import NotApplied, apply
from compose.install.builder.merge_prometheus import merged_prometheus
from compose.install.builder.merged import ALERTMANAGER, PROMETHEUS, faithful
from compose.settings.file import parse_settings
from tests.compose.check.fakes import Answer, serving
from tests.compose.test_merge_alertmanager import ABSENT, AMTOOLS, routed

PLAIN = 'cluster: lab\nservers: [{name: s1, address: "127.0.0.1:1"}]\nreceivers: [{name: a, existing: {receiver: a}}]\n'
SETTINGS = parse_settings(PLAIN + "alert_labels: {alert_source: outrider}\n")
SMALL = "route:\n  receiver: a\nreceivers:\n- name: a\n"
LABELS = {
    "alertname": ["Watchdog", "NomadJobDown", "OutriderRulesFailing", "Disk"],
    "severity": ["none", "warning", "critical"],
    "cluster": ["lab", "lab", "other"],
    "team": ["shop", "pay"],
}
FILE = Path("theirs.yml")
needs_amtool = pytest.mark.skipif(not AMTOOLS, reason=ABSENT)


@pytest.fixture(autouse=True)
def _empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def merged(text, settings=SETTINGS):
    FILE.write_bytes(text.encode())
    if "route" in text:
        return faithful(FILE, lambda: generate.alertmanager_merge(settings, FILE))
    return faithful(FILE, lambda: merged_prometheus(settings, FILE, {"rules/nomad.yml": ""}))


def drawn_routes(draw, depth):
    routes = []
    for name in draw.choices(list(LABELS), k=draw.randint(1, 3) if depth else 0):
        value, sign = draw.choice(LABELS[name]), draw.choice(["=", "!=", "=~"])
        route = draw.choice([{"match": {name: value}}, {"matchers": [f'{name}{sign}"{value}"']}, {}])
        route |= draw.choice([{}, {"continue": True}, {"mute_time_intervals": ["night"]}])
        routes.append(route | {"receiver": draw.choice("abcd"), "routes": drawn_routes(draw, draw.randrange(depth))})
    return routes


def with_routes(routes):
    night = [{"name": "night", "time_intervals": []}]
    return yaml.safe_dump(
        {
            "route": {"receiver": "a", "routes": routes},
            "receivers": [{"name": each} for each in "abcd"],
            "time_intervals": night,
        }
    )


@needs_amtool
@pytest.mark.parametrize(
    "seed", [pytest.param(n, marks=pytest.mark.slow if n < 3 else pytest.mark.proof) for n in range(60)]
)
def test_the_operators_alerts_keep_their_routes_in_any_tree(seed):
    """Also those with our names and our cluster. Our page still arrives, and the removal gives the tree back."""
    draw = random.Random(seed)
    text, after = with_routes(drawn_routes(draw, 3)), Path("after.yml")
    after.write_text(merged(text).text)

    for name in LABELS["alertname"]:
        labels = {label: draw.choice(values) for label, values in LABELS.items()} | {"alertname": name}
        assert routed(AMTOOLS[0], FILE, labels) == routed(AMTOOLS[0], after, labels), labels
    page = {"alertname": "NomadQuorumLost", "severity": "critical", "cluster": "lab", "alert_source": "outrider"}
    assert ["a"] == routed(AMTOOLS[0], after, page)
    assert text == undo.removal(SETTINGS, ALERTMANAGER, after).rest.text


def test_without_our_label_another_severity_keeps_their_route():
    """None of our receivers would get such an alert."""
    text = merged(with_routes([{"receiver": "b"}]), parse_settings(PLAIN)).text
    routing = Routing("", yaml.safe_load(text)["route"], ("a", "b"))

    for name, severity in (("Watchdog", "critical"), ("NomadJobDown", "page"), ("OutriderRulesFailing", "")):
        assert ("b",) == routing.notified({"alertname": name, "severity": severity, "cluster": "lab"})
    assert () == routing.notified({"alertname": "Watchdog", "severity": "none", "cluster": "lab"})


def test_without_our_label_a_shared_name_stops_only_the_first_merge():
    """An installation that runs must still take changes."""
    first = merged(with_routes([{"receiver": "b", "matchers": ["alertname=Watchdog"]}]), parse_settings(PLAIN))
    second = merged(first.text, parse_settings(PLAIN))

    assert "also uses: Watchdog" in first.dangers[0]
    assert ((), first.dangers) == (second.dangers, second.warnings)


@pytest.mark.parametrize("key", ["mute_time_intervals", "active_time_intervals"])
def test_the_operators_time_intervals_hold_back_warnings_but_no_page(key):
    """Alertmanager takes the times from the last route of an alert alone."""

    def by_times(route):
        return route | {
            "receiver": "held" if key in route else "sent",
            "routes": [*map(by_times, route.get("routes", []))],
        }

    routing = Routing(
        "", by_times(yaml.safe_load(merged(with_routes([{key: ["night"]}])).text)["route"]), ("held", "sent")
    )

    for job in ("", "shop"):
        ours = {"alertname": "NomadJobDown", "cluster": "lab", "alert_source": "outrider", "exported_job": job}
        assert ("held",) == routing.notified(ours | {"severity": "warning"})
        assert ("sent",) == routing.notified(ours | {"severity": "critical"})


@pytest.mark.parametrize(
    "text",
    [
        "# why\n" + SMALL + "  slack_configs:\n  - text: |  # how\n      see\n      #incidents\n",
        SMALL.replace("\n", "\r\n"),
        "\ufeffglobal: {}\r\n# unix\nscrape_configs:\r\n- job_name: a\r\n",
    ],
)
def test_the_removal_restores_every_byte_and_keeps_a_later_edit(text):
    """This needs no backup."""
    result = merged(text)
    FILE.write_bytes(f"{result.text}# later\n".encode())

    assert text + "# later\n" == undo.removal(SETTINGS, result.program, FILE).rest.text


def test_comments_outlive_a_rewritten_list():
    """They move to the end, and the backup restores the list."""
    text = "rule_files: [\n  a, #why\n  b]\nscrape_configs: []\n"
    list(apply(result := merged(text), []))

    assert result.text.endswith("\n#why\n")
    assert text == undo.removal(SETTINGS, PROMETHEUS, FILE).rest.text


def test_the_operators_templates_are_never_lost():
    """Neither a file that has the name of ours, nor their edit of ours."""
    Path("outrider.tmpl").write_text("mine")
    list(apply(merged(SMALL + "templates:\n- outrider.tmpl\n- a/outrider.tmpl\n"), []))
    Path("outrider-generated.tmpl").write_text("edited")
    list(apply(merged(FILE.read_text()), []))

    assert "mine" == Path("outrider.tmpl").read_text()
    assert ["edited"] == [each.read_text() for each in Path().glob("*.tmpl.*")]
    assert ["outrider.tmpl", "a/outrider.tmpl", "outrider-generated.tmpl"] == yaml.safe_load(FILE.read_text())[
        "templates"
    ]


def test_an_edit_made_meanwhile_stays():
    """Neither the return to the old file nor the merge overwrites it."""
    result = merged(SMALL)

    with serving({"/-/reload": lambda _: FILE.write_text("edit") and Answer("failed to reload", 500)}) as url:
        for said in ("edited meanwhile", "edited while"):
            with pytest.raises(NotApplied, match=said):
                list(apply(result, [url]))
            assert "edit" == FILE.read_text()


@needs_amtool
def test_a_placeholder_is_not_blamed_on_the_merge_and_templates_must_render(monkeypatch):
    """Another tool fills in the placeholder."""
    monkeypatch.setattr(generate, "find_tool", lambda _: AMTOOLS[0].path)
    for name, renders in (("slack.text", True), ("unknown", False)):
        slack = f"""  slack_configs: [{{api_url: "${{URL}}", text: '{{{{ template "outrider.{name}" . }}}}'}}]\n"""
        generate.write((result := merged(SMALL + slack)).files, Path("out"))

        assert [renders] == [each.passed for each in generate.check_templates(result, Path("out"))]
    assert "already rejects your original" in generate.check_merged_alertmanager(SETTINGS, Path("out"), FILE).output


def test_the_forecast_names_fed_rules_and_open_alerts():
    """A rule that selects another job is not fed."""
    queries = ["up == 0", 'rate(nomad_x{a="b"}[5m])', 'up{job="node"} == 0', 'up{env="prod"}', "node_load1"]
    rules = [{"name": str(number), "query": query} for number, query in enumerate(queries)]
    metrics = 'outrider_alert_firing{alertname="A",agent="c1"} 1\n'

    with serving({"/metrics": Answer(metrics)}) as url:
        lines = list(forecast.firing(parse_settings(f"{PLAIN}serve: {{address: '{url[7:]}'}}")))

    assert ["will fire in lab/global: A agent=c1"] == lines[:-1]
    assert ["0", "1"] == [line.split()[2] for line in forecast.fed(rules, SETTINGS, merged("global: {}\n"))]

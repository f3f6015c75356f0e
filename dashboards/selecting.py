"""PromQL that the dashboards share: selectors, variables, links, means and the series with the highest values.

Gauges that only the leader updates are read from the current leader. A server that lost the leadership keeps their last
values for a minute, and a sum would count them twice.
"""

from collections.abc import Callable
from dataclasses import replace

from alert_rules.alerts import SPECS
from alert_rules.model.spec import OUTAGE
from alert_rules.texts import views
from dashboards.panel import Choice, Color, Lead, Note, Row, Series
from telemetry.catalogue.verdicts import SUBJECTS

WHERE = 'cluster="$cluster", region="$region"'
SERVERS = f'role="server", {WHERE}'
CLIENTS = f'role="client", {WHERE}'
LED = f"and on (cluster, region, instance) outrider:leader{{{WHERE}}} == 1"
"""Keeps the series of the current leader."""
OF_SERVERS = f"and on (cluster, region, instance) outrider:server_up{{{WHERE}}}"
"""Keeps the series of servers. Unlike `SERVERS`, it works with the mixin, whose targets may have no label `role`."""
PICKED = 'instance=~"$instance"'
CRITICAL = 'severity="critical"'
NOTIFYING = 'severity=~"critical|warning"'
_SUBJECTS = ", ".join(views.label_of(name) for name in SUBJECTS)

CLUSTER = Choice("cluster", "Cluster", "outrider:servers_expected", "cluster")
REGION = Choice("region", "Region", 'outrider:servers_expected{cluster="$cluster"}', "region")
SERVER = Choice("instance", "Server", f"outrider:server_up{{{WHERE}}}", "instance", has_all=True)
CLIENT = Choice("instance", "Client", f"up{{{CLIENTS}}}", "instance", has_all=True)


def took_the_lead(within: str) -> str:
    """Return PromQL for the servers that lead now and did not lead *within* ago."""
    led = f"outrider:leader{{{WHERE}}}"
    return f"{led} unless on (cluster, region, instance) {led} offset {within}"


def marked(alerts: str) -> str:
    """Return an annotation query for *alerts*. It includes alerts that fired and resolved between two steps."""
    return f"{alerts} or last_over_time({alerts}[$__interval])"


def firing_in_rules(matchers: str) -> str:
    """Return the selector for the alerts that Prometheus sends."""
    return f'ALERTS{{alertstate="firing", {matchers}}}'


def firing_in_serve(matchers: str) -> str:
    """Return the selector for the alerts that `serve` sends."""
    return f"outrider_alert_firing{{{matchers}}}"


def firing(matchers: str, seen: Callable[[str], str] = str) -> str:
    """Return PromQL with one series for each firing alert, whether Prometheus or `serve` sends it.

    Two `serve` processes export the same alerts, and a fall-back can fire beside them. *seen* wraps each selector.
    """
    of_rules = seen(firing_in_rules(matchers))
    of_serve = seen(firing_in_serve(matchers))
    merged = f"max by (alertname, severity, cluster, region, {_SUBJECTS}) ({of_serve})"
    return (
        f"({merged} or on (alertname, cluster, region, namespace, exported_job) max without (alertstate) ({of_rules}))"
    )


FIRING = firing(f"{NOTIFYING}, {WHERE}")


def marked_alerts(matchers: str) -> str:
    """Return an annotation query for the alerts that *matchers* select."""
    return firing(matchers, lambda selector: f"({marked(selector)})")


def alerts_note(matchers: str, text: str = "{{severity}}") -> Note:
    """Return the annotation for the critical and warning alerts that *matchers* select."""
    return Note("Alerts", marked_alerts(f"{NOTIFYING}, {matchers}"), "{{alertname}}", text)


def versions_note(matchers: str) -> Note:
    """Return the annotation for the new versions of the jobs that *matchers* select."""
    deployed = f"max_over_time(outrider_job_deployed_timestamp_seconds{{{matchers}}}[$__interval])"
    return Note(
        "New versions",
        f"1000 * max by (namespace, exported_job, version) ({deployed})",
        "Version {{version}}",
        "{{namespace}}",
        Color.PLAIN,
        tag="exported_job",
        is_timestamp=True,
    )


def concerning(rows: tuple[Row, ...]) -> str:
    """Return a matcher for the alerts that have a panel in *rows*, their inhibitors, and the `OUTAGE` alerts."""
    titles = {panel.title for row in rows for panel in row.panels}
    own = [spec for spec in SPECS if any(panel.title in titles for panel in spec.all_panels)]
    names = {*OUTAGE, *(name for spec in own for name in (spec.alert, *spec.silenced_by))}
    return f'alertname=~"{"|".join(sorted(names))}"'


NOT_OF_JOBS = 'exported_job=""'
"""Excludes job alerts. On a large cluster some job alert is always firing, and would annotate every graph."""

ALERTS_NOTE = alerts_note(f"{NOT_OF_JOBS}, {WHERE}")
LEADERS_NOTE = Note(
    "New leaders",
    # `$__interval` is one step of the graph, so that each change is marked once.
    took_the_lead("$__interval"),
    "New leader: {{instance}}",
    "{{region}}",
    Color.PLAIN,
)
NOTES = (ALERTS_NOTE, LEADERS_NOTE)

TO_JOB = Lead("Open job", views.JOB, ("namespace", "job"))
TO_SERVER = Lead("Open server", views.RAFT, ("instance",))
TO_CLIENT = Lead("Open client", views.CLIENTS, ("instance",))


def counted(found: str, where: str, by: tuple[str, ...] = ()) -> str:
    """Return PromQL for the sum of the events in *found*, or 0 if there are none.

    The result is empty if Prometheus does not evaluate our rules, because a 0 would look like a healthy cluster.
    """
    grouping = f" by ({', '.join(by)})" if by else ""
    return f"sum{grouping} ({found} or 0 * outrider:servers_expected{{{where}}})"


def none_is_good(otherwise: Color) -> tuple[tuple[float | None, Color], ...]:
    """Return threshold steps for a count: good at 0, *otherwise* from 1 up, and unknown if it is missing."""
    return (None, Color.UNKNOWN), (0, Color.GOOD), (1, otherwise)


def none_is_plain(otherwise: Color, plain: Color = Color.PLAIN) -> tuple[tuple[float | None, Color], ...]:
    """Return threshold steps for a count whose 0 proves no health: a job without restarts can be down."""
    return (None, Color.UNKNOWN), (0, plain), (1, otherwise)


def cell_steps(otherwise: Color) -> tuple[tuple[float | None, Color], ...]:
    """Return `none_is_plain` for a column of a table."""
    return none_is_plain(otherwise, Color.TEXT)


UNKNOWN = -1
"""The value of a cell for which Prometheus has nothing. It is shown as a dash, and sorts below 0."""


def column(series: Series, *, rows: str, by: str, otherwise: int = UNKNOWN) -> Series:
    """Return *series* as a table column with only the labels *by*. Missing *rows* get the value *otherwise*.

    The column must not be empty. Grafana joins a table's queries by the labels that all results have. An empty result
    has no labels, so Grafana would compare every row with every other row.
    """
    words = (*series.words, (UNKNOWN, "-", Color.UNKNOWN)) if otherwise == UNKNOWN else series.words
    return replace(series, expr=f"max by ({by}) ({series.expr} or on ({by}) {otherwise} * {rows})", words=words)


def with_text(expr: str, text: str, label: str = "text") -> str:
    """Return PromQL for *expr* with *text* in *label*, for a stat that shows names."""
    return f'label_replace({expr}, "{label}", "{text}", "", "")'


def or_no_data(expr: str, label: str = "text") -> str:
    """Return PromQL for *expr*, or else -2 with the name "no data". Grafana leaves a stat blank that has no name to show."""
    return f"{expr} or on () {with_text('vector(-2)', 'no data', label)}"


def out_of(part: str, whole: str, verdict: str, otherwise: str = "") -> Series:
    """Return the series of a stat that reads "2 of 3"; the value of *verdict* gives its color.

    Each of the three queries returns one series without labels. If they return nothing although the region has data,
    the stat reads *otherwise* and has the value -2.
    """
    both = f'count_values("part", {part}) * on () group_left (whole) count_values("whole", {whole})'
    found = f'label_join({both}, "text", " of ", "part", "whole") * on () group_left () ({verdict})'
    if otherwise:
        found += f" or on () -2 * {with_text(f'group(outrider:servers_expected{{{WHERE}}})', otherwise)}"
    return Series(or_no_data(found), "{{text}}")


SHOWN_MAX = 12
"""How many clients, targets or tasks one panel draws. More cannot be told apart, and a thousand make the page slow."""

Seen = Callable[[str], str]
"""Takes a selector and returns PromQL for its current or its last values."""

_THE_INSTANCE = "cluster, region, instance"


def foremost(expr: str, ranked: str, by: str = _THE_INSTANCE, pick: str = "topk") -> str:
    """Return PromQL for the `SHOWN_MAX` series of *expr* with the highest *ranked*, or the lowest with "bottomk".

    *by* names the labels that identify a series. *ranked* is evaluated once, at the end of the time range (`@ end()`).
    Otherwise each step would select other series.
    """
    inner = f"({expr})" if " or " in expr else expr
    return f"{inner} and on ({by}) {pick}({SHOWN_MAX}, {ranked})"


def highest(made: Callable[[Seen], str], by: str = _THE_INSTANCE, pick: str = "topk") -> str:
    """Return PromQL for the `SHOWN_MAX` series with the highest last value, or the lowest with "bottomk".

    *made* builds the query. It is called twice: for current values, and for last values, so that ended series rank too.
    """
    return foremost(made(_as_it_is), made(last), by, pick)


def last(selector: str) -> str:
    """Return PromQL for the last value of *selector* in the time range."""
    return f"last_over_time({selector}[$__range] @ end())"


def _as_it_is(selector: str) -> str:
    return selector


SILENT_CLIENTS = foremost(
    f"outrider:client_silent{{{WHERE}}}", f"count_over_time(outrider:client_silent{{{WHERE}}}[$__range] @ end())"
)
"""The clients with the longest outages in the time range, while they are down."""


SLOW_SCRAPES_RANGE = "3m"
"""Holds two samples at the longest scrape interval, 60 s, even if one scrape fails."""


def rate(counter: str) -> str:
    """Return PromQL for the rate of the selector *counter*, at any scrape interval up to 60 s.

    Grafana derives `$__rate_interval` from a setting of the data source, which is 15 s by default. With slower scrapes
    that range has one sample and no rate, so a fixed range takes over while the series exists.
    """
    return f"(rate({counter}[$__rate_interval]) or rate({counter}[{SLOW_SCRAPES_RANGE}]) and {counter})"


def with_names(expr: str, label: str, names: str) -> str:
    """Return PromQL for *expr* with a label `name` in place of the UUID in *label*.

    *names* has both labels. An ID that it lacks is shortened, as in Nomad's CLI.
    """
    known = f"{expr} * on ({label}) group_right () group by ({label}, name) ({names})"
    short = f'label_replace({expr}, "name", "ID $1", "{label}", "(.{{1,8}}).*")'
    return f"max by (name) ({known} or on ({label}) {short})"


def mean(series: str, matchers: str, keeping: str = "") -> str:
    """Return PromQL for the recent mean of the summary *series*; *keeping* filters it, such as `LED`.

    The mean is `_sum` divided by `_count`. Nomad's quantiles cover only ten seconds and are NaN when nothing was
    measured. A series appears at its first measurement and expires a minute after its last. A new series has no rate
    yet, so its totals are used.
    """
    total, count = (f"{series}_{part}{{{matchers}}}" for part in ("sum", "count"))
    recent = f"{rate(total)} / ({rate(count)} > 0)"
    new = f"{total} / ({count} > 0) unless {count} offset $__rate_interval"
    return " or ".join(f"{each} {keeping}".strip() for each in (recent, new))

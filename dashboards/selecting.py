"""PromQL that the dashboards share: selectors, variables, links, means and the series with the highest values.

Gauges that only the leader updates are read from the current leader. A server that lost the leadership keeps their last
values for a minute, and a sum would count them twice.
"""

import re
from collections.abc import Callable
from dataclasses import replace

from alert_rules.alerts import SPECS
from alert_rules.choices.settings import Severity
from alert_rules.texts import views
from dashboards.panel import NO_DATA, NOTE_STEP, Choice, Color, Lead, Note, Row, Series

WHERE = 'cluster="$cluster", region="$region"'
SERVERS = f'role="server", {WHERE}'
CLIENTS = f'role="client", {WHERE}'
LED = f"and on (cluster, region, instance) outrider:leader{{{WHERE}}} == 1"
"""Keeps the series of the current leader."""
OF_SERVERS = f"and on (cluster, region, instance) outrider:server_up{{{WHERE}}}"
"""Keeps the series of servers. Unlike `SERVERS`, it works with the mixin, whose targets may have no label `role`."""
PICKED = 'instance=~"$instance"'
CRITICAL = 'severity="critical"'
WARNING = 'severity="warning"'
NOTIFYING = 'severity=~"critical|warning"'

CLUSTER = Choice("cluster", "Cluster", "outrider:servers_expected", "cluster")
REGION = Choice("region", "Region", 'outrider:servers_expected{cluster="$cluster"}', "region")
SERVER = Choice("instance", "Server", f"outrider:server_up{{{WHERE}}}", "instance", has_all=True)
CLIENT = Choice("instance", "Client", f"up{{{CLIENTS}}}", "instance", has_all=True)


def marked(alerts: str) -> str:
    """Return an annotation query for *alerts*. It includes alerts that fired and resolved between two steps."""
    return f"{alerts} or last_over_time({alerts}[$__interval])"


def firing_in_rules(matchers: str) -> str:
    """Return the selector for the alerts that Prometheus sends."""
    return f'ALERTS{{alertstate="firing", {matchers}}}'


def firing_in_serve(matchers: str) -> str:
    """Return the selector for the alerts that `serve` sends."""
    return f"outrider_alert_firing{{{matchers}}}"


def any_firing(matchers: str) -> str:
    """Return PromQL for the alerts of both senders. An alert can have several series, so aggregate them."""
    return f"({firing_in_serve(matchers)} or {firing_in_rules(matchers)})"


def marked_alerts(matchers: str) -> str:
    """Return an annotation query for the alerts that *matchers* select, also for those between two steps."""
    seen = f"last_over_time({any_firing(matchers)}[$__interval:{NOTE_STEP}])"
    return f"group by (alertname, severity, cluster, region, namespace, exported_job) ({seen})"


def alert_notes(matchers: str, text: str = "{{severity}}", rows: tuple[Row, ...] = ()) -> tuple[Note, Note]:
    """Return the annotations for the alerts that *matchers* select. With *rows*, only their kinds of warning are marked."""
    warnings = f"{WARNING}, {_concerning(rows)}" if rows else WARNING
    return (
        Note("Critical alerts", marked_alerts(f"{CRITICAL}, {matchers}"), "{{alertname}}", text),
        Note("Warnings", marked_alerts(f"{warnings}, {matchers}"), "{{alertname}}", text, Color.CAUTION),
    )


def _concerning(rows: tuple[Row, ...]) -> str:
    """Return a matcher for the warnings with a panel in *rows*, their inhibitors, and those about the monitoring.

    It has only the first word of each name, because the whole list would be too long to read.
    """
    titles = {panel.title for row in rows for panel in row.panels}
    own = [spec for spec in SPECS if any(panel.title in titles for panel in spec.all_panels)]
    names = {name for spec in own for name in (spec.alert, *spec.silenced_by)}
    warnings = (spec.alert for spec in SPECS if spec.alert in names and spec.severity is Severity.WARNING)
    words = {found[1] for name in warnings if (found := re.match("Nomad([A-Z][a-z]+)", name))}
    return f'alertname=~"Nomad({"|".join(sorted(words))}).*|Outrider.*"'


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


NOT_OF_JOBS = 'exported_job=""'
"""Excludes job alerts. On a large cluster some job alert is always firing, and would annotate every graph."""

_LEADER = f"outrider:leader{{{WHERE}}}"
OF_REGION = f"{NOT_OF_JOBS}, {WHERE}"
ALERT_NOTES = alert_notes(OF_REGION)
LEADERS_NOTE = Note(
    "New leaders",
    # `$__interval` is one step of the graph, so that each change is marked once.
    f"{_LEADER} unless on (cluster, region, instance) {_LEADER} offset $__interval",
    "New leader: {{instance}}",
    "{{region}}",
    Color.PLAIN,
)
NOTES = (*ALERT_NOTES, LEADERS_NOTE)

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
DASH = (UNKNOWN, "-", Color.UNKNOWN)


def column(series: Series, *, rows: str, by: str, otherwise: int = UNKNOWN) -> Series:
    """Return *series* as a table column with only the labels *by*. Missing *rows* get the value *otherwise*.

    The column must not be empty. Grafana joins a table's queries by the labels that all results have. An empty result
    has no labels, so Grafana would compare every row with every other row.
    """
    words = (*series.words, DASH) if otherwise == UNKNOWN else series.words
    return replace(series, expr=f"max by ({by}) ({series.expr} or on ({by}) {otherwise} * {rows})", words=words)


def tile(value: int, condition: str, text: str) -> Series:
    """Return the tile *text* of a stat that shows names. It is there while *condition* has a series, in the color of *value*."""
    return Series(f"{value} * group({condition})", text)


def no_data(where: str, needed: str = "outrider:servers_expected") -> Series:
    """Return the tile for regions without the series *needed*. Grafana leaves a stat blank that has no name to show."""
    return tile(-2, f"absent({needed}{{{where}}})", NO_DATA)


def share(value: int, part: str, whole: str) -> Series:
    """Return a tile that reads "2 of 3", in the color of *value*. It is there while *part* has a series."""
    both = f'count_values("part", {part}) * on () group_left (whole) count_values("whole", {whole})'
    return Series(f"{value} * {both}", "{{part}} of {{whole}}")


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


def with_names(expr: str, label: str, known: str, name_label: str, pattern: str = "(.+)") -> tuple[Series, Series]:
    """Return the lines of *expr* with a name in place of the UUID in *label*.

    The series *known* has that label, and the name as the first group of *pattern* in *name_label*. An ID that it lacks
    is shortened, as in Nomad's CLI.
    """
    names = f'group by ({label}, name) (label_replace({last(known)}, "name", "$1", "{name_label}", "{pattern}"))'
    unknown = f"max by ({label}) ({expr}) unless on ({label}) {last(known)}"
    return (
        Series(f"max by ({label}) ({expr}) * on ({label}) group_right () {names}", "{{name}}"),
        Series(f'label_replace({unknown}, "id", "$1", "{label}", "(.{{1,8}}).*")', "ID {{id}}"),
    )


def running_mean(series: str, matchers: str, by: str = "") -> str:
    """Return PromQL for the recent mean of the summary *series*, if it measures all the time.

    The mean is `_sum` divided by `_count`. Nomad's quantiles cover only ten seconds and are NaN when nothing was
    measured. *by* names the labels of a mean of several series.
    """
    return _quotient(series, by, lambda name: f"rate({name}{{{matchers}}}[{SLOW_SCRAPES_RANGE}])")


def mean(series: str, matchers: str, by: str = "") -> str:
    """Return PromQL for the recent mean of the summary *series*, even of a single measurement.

    A series appears at its first measurement and expires a minute after its last. If it has not grown, its totals count.
    """
    totals = _quotient(series, by, lambda name: f"{name}{{{matchers}}}")
    return f"({running_mean(series, matchers, by)} >= 0 or {totals})"


def _quotient(series: str, by: str, read: Callable[[str], str]) -> str:
    parts = (read(f"{series}_{part}") for part in ("sum", "count"))
    return " / ".join(f"sum by ({by}) ({part})" if by else part for part in parts)

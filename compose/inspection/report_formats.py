"""Writes a report as text, Markdown, JSON or CSV. Anybody who can submit a job chooses the names in it. Pure."""

import csv
import io
import json
import math
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any

import msgspec

from compose.inspection.report import AlertCount, EndingCount, NoiseSource, Report, ReportedIncident, Reports, Team
from compose.inspection.text_tables import table_lines, wrapped
from telemetry.alerting.records import listed
from telemetry.changes.change import Change
from telemetry.cluster.leadership import LeaderChange
from telemetry.history.availability import SERVING_TYPES, FailedRuns, JobAvailability
from telemetry.jobs.budget import Budget
from telemetry.shared.durations import short_duration
from telemetry.shared.terminal import printable

_MARKUP = re.compile(r"[\\`*_\[\]<>|&~$#@]|:(?=[^\s\d])|(?<=www)\.", re.IGNORECASE)
_PLAIN_NAME = re.compile(
    r"(?!(?:true|false)\Z|(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*[-/. ]*\d)[^\W\d]", re.IGNORECASE
)
"""A spreadsheet reads any other name as a formula, a number, a date or a truth value."""
_CSV_COLUMNS = (
    "namespace,job,team,availability,down_seconds,unknown_seconds,up_seconds,off_seconds,outages,failed_runs,type,state"
    ",cluster,region,planned_seconds,month,target_percent,verdict,budget_left_minutes"
)
PASTE = (
    "To quiet these sources, add the lines below to outrider.yaml. If the file has one of these sections, add the entries"
    " at the end of that section. They apply to every cluster and region in the file."
)


@dataclass(frozen=True, slots=True)
class ReportTable[Entry]:
    """A table of texts, with a row for each of its *entries*."""

    title: str
    header: tuple[str, ...]
    entries: Sequence[Entry]
    row_of: Callable[[Entry], tuple[str, ...]]

    def rows(self, limit: int | None = None) -> list[tuple[str, ...]]:
        """Return all rows, or the first *limit*."""
        return [self.row_of(entry) for entry in self.entries[:limit]]


def date_of(at: float) -> str:
    """Return Unix seconds as a date and time in UTC."""
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M:%S")


def exact_percent(share: float | None) -> str:
    """Round down, so that a job with an outage never shows 100 %."""
    return "-" if share is None else f"{math.floor(round(share * 1e5, 6)) / 1e3:.3f}%"


def _heading(report: Report) -> tuple[str, str]:
    filters = "".join(f", {name} {value}" for name in ("team", "namespace") if (value := getattr(report, name)))
    period = f"{date_of(report.since)} to {date_of(report.until)} UTC ({short_duration(report.until - report.since)})"
    return f"Report for {report.cluster}/{report.region}{filters}", period


def _jobs_of(incident: ReportedIncident) -> str:
    marks = {(each.namespace, each.job): f" ({each.ending})" for each in incident.unrecovered_jobs}
    return listed(f"{namespace}/{job}{marks.get((namespace, job), '')}" for namespace, job in incident.jobs) or "-"


def tables_of(report: Report) -> Iterator[ReportTable[Any]]:
    """Yield the tables that every format but JSON and CSV shows."""
    header: tuple[str, ...] = ("Opened", "Duration", "Incident", "Jobs", "Cause")
    yield ReportTable("Incidents", header, report.incidents, _incident_row)
    times = ("Availability", "Down", "Unknown")
    yield ReportTable("Availability by team", ("Team", "Jobs", *times), report.teams, _team_row)
    serving = [job for job in report.jobs if job.type in SERVING_TYPES]
    yield ReportTable("Availability by job", ("Job", "Team", *times, "Outages", "State"), serving, _job_row)
    if report.budgets:
        header = ("Job", "Target", "Result", "Budget left", *times)
        yield ReportTable(f"Targets for {report.budgets[0].month}", header, report.budgets, _budget_row)
    yield ReportTable("Failed runs", ("Job", "Team", "Runs", "Last", "Reason"), report.failed_runs, _failed_runs_row)
    yield ReportTable("Alerts that fired most", ("Alert", "Times", "Firing"), report.alerts, _alert_row)
    yield ReportTable("Changes", ("Time", "Subject", "Change"), report.changes, _change_row)
    if report.leader_changes is not None:
        header = ("Time", "Leader", "Previous", "Without a leader")
        yield ReportTable("Changes of leader", header, report.leader_changes, _leader_row)
    if report.noise is not None:
        header = ("Source", "Messages", "Alerts", "How they ended", "Advice")
        yield ReportTable("Noise", header, report.noise.sources, _noise_row)


def _incident_row(incident: ReportedIncident) -> tuple[str, ...]:
    duration = short_duration(incident.duration_seconds) + ("" if incident.ended_at else ", open")
    return date_of(incident.opened_at), duration, incident.title, _jobs_of(incident), incident.cause or "-"


def _time_cells(entry: Team | JobAvailability | Budget) -> tuple[str, ...]:
    return exact_percent(entry.availability), short_duration(entry.down_seconds), short_duration(entry.unknown_seconds)


def _team_row(team: Team) -> tuple[str, ...]:
    return team.team or "-", str(team.jobs), *_time_cells(team)


def _job_row(job: JobAvailability) -> tuple[str, ...]:
    return f"{job.namespace}/{job.job}", job.team or "-", *_time_cells(job), str(job.outages), job.state.value


def _failed_runs_row(runs: FailedRuns) -> tuple[str, ...]:
    return (
        f"{runs.namespace}/{runs.job}",
        runs.team or "-",
        str(runs.count),
        date_of(runs.last.launched_at),
        f"{runs.last.result.value}: {runs.last.reason}",
    )


def _alert_row(alert: AlertCount) -> tuple[str, ...]:
    return alert.alert, str(alert.count), short_duration(alert.firing_seconds)


def _change_row(change: Change) -> tuple[str, ...]:
    return date_of(change.at), change.subject, change.description


def _budget_row(budget: Budget) -> tuple[str, ...]:
    return (
        f"{budget.namespace}/{budget.job}",
        f"{budget.target_percent:.10g}%",
        budget.verdict.value,
        f"{_minutes_left(budget)} min",
        *_time_cells(budget),
    )


def _minutes_left(budget: Budget) -> str:
    """Round down, so that an overspent budget is always negative."""
    return f"{math.floor(round(budget.left_seconds / 6, 6)) / 10:.1f}"


def _noise_row(source: NoiseSource) -> tuple[str, ...]:
    name = f"{source.namespace}/{source.name}" if source.namespace else source.name
    return (
        f"node pool {name}" if source.kind == "node pool" else name,
        "-" if source.messages is None else str(source.messages),
        f"{source.alerts} ({source.pages} critical)" if source.pages else str(source.alerts),
        ", ".join(map(_ending, source.endings)),
        source.advice,
    )


def _ending(ending: EndingCount) -> str:
    within = f" within {short_duration(ending.longest_seconds)}" if ending.ending == "recovered" else ""
    return f"{ending.count} {ending.ending}{within}"


def quieting_lines(report: Report) -> list[str]:
    """Return the lines of YAML that follow the tables. They are never wrapped or indented, so that they can be pasted."""
    return [printable(line) for line in report.noise.settings.splitlines()] if report.noise else []


def _leader_row(change: LeaderChange) -> tuple[str, ...]:
    leaderless = short_duration(change.leaderless_seconds) if change.leaderless_seconds else "-"
    return date_of(change.at), change.leader, change.previous, leaderless


def as_text(reports: Reports, width: int | None = None) -> str:
    """Return tables for a terminal with *width* columns, or for a pipe. The regions that were not read come first."""
    unread = ["\n".join(wrapped(printable(str(region)), width)) + "\n" for region in reports.unread]
    return "\n".join([*unread, *(_region_as_text(report, width) for report in reports.regions)])


def _region_as_text(report: Report, width: int | None) -> str:
    texts = (*_heading(report), *(f"Note: {each}" for each in report.notes))
    lines = [line for text in texts for line in wrapped(printable(text), width)]
    for table in tables_of(report):
        cells = [tuple(map(printable, row)) for row in table.rows()]
        lines += ["", table.title, *(table_lines(table.header, cells, width) if cells else ["  None."])]
    if settings := quieting_lines(report):
        lines += ["", *wrapped(PASTE, width), "", *settings]
    return "\n".join(lines) + "\n"


def as_markdown(reports: Reports) -> str:
    """Return tables in GitHub's Markdown. The regions that were not read come first."""
    unread = [f"> {_escaped(str(region))}\n" for region in reports.unread]
    return "\n".join([*unread, *map(_region_as_markdown, reports.regions)])


def _region_as_markdown(report: Report) -> str:
    title, period = _heading(report)
    lines = [f"# {_escaped(title)}", "", period]
    lines += (line for each in report.notes for line in ("", f"> {_escaped(each)}"))
    for table in tables_of(report):
        rows = (table.header, ("---",) * len(table.header), *table.rows())
        written = (f"| {' | '.join(map(_escaped, row))} |" for row in rows)
        lines += ["", f"## {table.title}", "", *(written if table.entries else ["None."])]
    if settings := quieting_lines(report):
        lines += ["", PASTE, "", "```yaml", *settings, "```"]
    return "\n".join(lines) + "\n"


@lru_cache(maxsize=4_096)
def _escaped(text: str) -> str:
    return _MARKUP.sub(lambda found: f"\\{found[0]}", printable(text))


def as_json(reports: Reports) -> str:
    """Return everything, in ASCII, so that no name can control a terminal."""
    text = msgspec.json.format(msgspec.json.encode(reports.as_sent())).decode()
    return re.sub(r"[^\n -~]+", lambda found: json.dumps(found[0])[1:-1].replace("\x7f", r"\u007f"), text) + "\n"


def as_csv(reports: Reports) -> str:
    """Return one row for each job in each region."""
    file = io.StringIO()
    writer = csv.writer(file, lineterminator="\n")
    writer.writerow(_CSV_COLUMNS.split(","))
    for report in reports.regions:
        writer.writerows(_csv_rows(report))
    return file.getvalue()


def _csv_rows(report: Report) -> Iterator[tuple[object, ...]]:
    failed = {(each.namespace, each.job): each.count for each in report.failed_runs}
    budgets = {(each.namespace, each.job): each for each in report.budgets}
    place = _as_text_cell(report.cluster), _as_text_cell(report.region)
    for each in report.jobs:
        seconds = (each.down_seconds, each.unknown_seconds, each.up_seconds, each.off_seconds)
        share = "" if each.availability is None else f"{math.floor(round(each.availability * 1e6, 6)) / 1e6:.6f}"
        names = map(_as_text_cell, (each.namespace, each.job, each.team))
        counts = each.outages, failed.get((each.namespace, each.job), 0)
        cells = (*names, share, *(f"{one:.1f}" for one in seconds), *counts, each.type, each.state.value, *place)
        yield (*cells, f"{each.planned_seconds:.1f}", *_budget_cells(budgets.get((each.namespace, each.job))))


def _budget_cells(budget: Budget | None) -> tuple[str, ...]:
    if budget is None:
        return "", "", "", ""
    return budget.month, f"{budget.target_percent:.10g}", budget.verdict.value, _minutes_left(budget)


def _as_text_cell(name: str) -> str:
    """Put an apostrophe before what a spreadsheet would evaluate. Some locales also split cells at a semicolon."""
    name = re.sub(r";(?=[ \"]*[-+=@])", ";'", printable(name))
    return name if not name or _PLAIN_NAME.match(name) else f"'{name}"


FORMATS: Mapping[str, Callable[[Reports], str]] = {
    "text": as_text,
    "markdown": as_markdown,
    "json": as_json,
    "csv": as_csv,
}

"""The templates of the web pages and the runbooks, with the functions that they all may use."""

from jinja2 import Environment, PackageLoader, StrictUndefined

from compose.inspection.report_formats import PASTE, exact_percent, tables_of
from compose.serve.web import forms, home, markup, strip, via
from compose.serve.web.summaries import in_the_past, recovering_title, steadying_title
from telemetry.history.availability import FAILURES, SERVING_TYPES
from telemetry.shared.durations import short_duration

ROWS_MAX = 100
"""The maximum number of rows in each list on a page."""
FIRST_ROWS = 5
"""How many jobs fit on a phone's first screen, below an incident's cause."""

TEMPLATES = Environment(
    loader=PackageLoader(__package__, ""), autoescape=True, undefined=StrictUndefined, trim_blocks=True
)
TEMPLATES.filters.update(
    prose=markup.prose,
    command_line=markup.command_line,
    job_label=markup.job_label,
    without_default=markup.without_default,
    in_the_past=in_the_past,
    with_via=via.with_via,
    incident_link=via.incident_link,
)
TEMPLATES.globals.update(
    days=strip.days,
    percent=strip.percent,
    exact_percent=exact_percent,
    trouble=strip.trouble,
    words=strip.words,
    serving_types=SERVING_TYPES,
    failures=FAILURES,
    home=home,
    recovering_title=recovering_title,
    steadying_title=steadying_title,
    tables_of=tables_of,
    paste=PASTE,
    hours=forms.HOURS,
    duration=short_duration,
    rows=ROWS_MAX,
    first_rows=FIRST_ROWS,
    root="",
)

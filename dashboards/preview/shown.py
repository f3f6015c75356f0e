"""The data of a page: a dashboard with its query results. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dashboards.preview.fields import Series
from dashboards.preview.model import Board, Panel, Section
from dashboards.preview.times import Range
from dashboards.preview.variables import Chosen


@dataclass(frozen=True, slots=True)
class Mark:
    """An annotation from *start* to *end*, in Unix seconds, with its text."""

    start: float
    end: float
    title: str
    text: str
    color: str


@dataclass(frozen=True, slots=True)
class Shown:
    """A panel with its query results or error."""

    panel: Panel
    series: Sequence[Series]
    step_seconds: float
    chosen: Mapping[str, Chosen]
    error: str = ""


@dataclass(frozen=True, slots=True)
class Page:
    """A dashboard with all the data needed to render it."""

    board: Board
    shown: Range
    chosen: Mapping[str, Chosen]
    sections: Sequence[tuple[Section, Sequence[Shown]]]
    marks: Sequence[Mark]
    errors: Sequence[str]

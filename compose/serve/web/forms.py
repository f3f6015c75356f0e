"""The buttons of the web pages: acknowledge an incident or undo that, add a silence, or end one."""

import threading
from collections.abc import Iterable, Mapping
from http import HTTPStatus

from compose.serve.answering.answers import Answers, NotAnswered
from compose.serve.answering.silences import LocalSilence
from compose.serve.queries.callers import CallerRefused
from compose.serve.web.silencing import Silencing

BY_LINK = "a reader of the message"
HOURS = (1, 4, 24)
"""The lengths of a silence that a page offers."""
REPEAT_SECONDS = 30.0
"""A form that would add the same silence again within this time was sent twice."""
_ADDING = threading.Lock()
"""A double tap sends two requests at once."""


def answer_incident(answers: Answers, key: str, action: str, person: str) -> None:
    """Do one of the things that a signed link allows. Raises CallerRefused."""
    try:
        match action:
            case "acknowledge":
                answers.acknowledge(key, person)
            case "undo-acknowledgement":
                answers.undo_acknowledgement(key, person)
            case "quiet":
                with _ADDING:
                    if not _is_repeat(answers.now(), _quiet_hours(answers, key)):
                        answers.quiet(key, person)
            case "end-quiet":
                for silence in _quiet_hours(answers, key):
                    answers.end(silence.id, person)
            case _:
                raise CallerRefused(
                    HTTPStatus.FORBIDDEN, "This link can only acknowledge its incident, keep it quiet, or undo either."
                )
    except NotAnswered as error:
        raise CallerRefused(HTTPStatus.CONFLICT, _sentence(error)) from None


def submit(silencing: Silencing, form: Mapping[str, str]) -> None:
    """Do what a visitor has asked for with their own rights. Raises CallerRefused."""
    try:
        _submit(silencing, form)
    except NotAnswered as error:
        raise CallerRefused(HTTPStatus.CONFLICT, _sentence(error)) from None
    except CallerRefused as error:
        raise CallerRefused(error.status, _sentence(error)) from None


def _submit(silencing: Silencing, form: Mapping[str, str]) -> None:
    hours = form.get("hours", "")
    seconds = 3_600.0 * int(hours) if hours in map(str, HOURS) else 0.0
    match form["action"]:
        case "silence-job":
            _add_once(silencing, silencing.silence_job((form.get("namespace", ""), form.get("job", "")), seconds)[0])
        case "silence-agent":
            _add_once(
                silencing, silencing.silence_agent(form.get("name", ""), seconds, with_risk=None)[0], "maintenance"
            )
        case "end-silence":
            for silence in silencing.active:
                if silence.id == form.get("id"):
                    silencing.end(silence)
        case action:
            incident = silencing.answers.of_key(form.get("key", ""))
            if incident is None or not silencing.may_answer(incident):
                raise CallerRefused(
                    HTTPStatus.FORBIDDEN, "the incident has ended, or your token may not change its subject"
                )
            answer_incident(silencing.answers, incident.key, action, silencing.person)


def _add_once(silencing: Silencing, silence: LocalSilence, comment: str = "") -> None:
    with _ADDING:
        same = (
            each
            for each in silencing.answers.silences()
            if (each.kind, each.subject) == (silence.kind, silence.subject)
            if each.ends_at > silence.ends_at - REPEAT_SECONDS
        )
        if not _is_repeat(silence.starts_at, same):
            silencing.add(silence, comment)


def _quiet_hours(answers: Answers, key: str) -> tuple[LocalSilence, ...]:
    state = answers.of_key(key)
    return state.quiet_hours if state else ()


def _is_repeat(now: float, alike: Iterable[LocalSilence]) -> bool:
    return any(now - silence.starts_at < REPEAT_SECONDS for silence in alike)


def _sentence(error: Exception) -> str:
    text = str(error).replace("`", "").removesuffix(".")
    period = "" if text.endswith("?") else "."
    return f"{text[:1].upper()}{text[1:]}{period}"

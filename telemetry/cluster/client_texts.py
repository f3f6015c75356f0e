"""What a message says about lost clients, from a probe of their agents. Pure."""

from collections.abc import Collection, Mapping

from telemetry.alerting.causes import named_clients
from telemetry.alerting.evidence import LossReport
from telemetry.alerting.records import NO_BRIEF, Brief
from telemetry.nomad.probe_failures import ProbeFailure

_NAMED_MAX = 3
_CUT_OFF = "runs, but is cut off from the servers"
_RENEW = "Give the client a valid certificate from a CA that the servers trust, and reload its agent."
_READ_LOG = "Read the agent's log. It shows whether the servers are unreachable or refuse the client."
_CHECK_MACHINE = "Check that the machine is on, and check its network."
_STEPS = {
    ProbeFailure.REFUSED: "The machine answers. Start Nomad on it, and read its log to learn why it stopped.",
    ProbeFailure.TIMEOUT: "Check that the machine is on, that its network works, and that the agent does not hang.",
    ProbeFailure.NO_ROUTE: _CHECK_MACHINE,
    ProbeFailure.UNKNOWN_NAME: "Check that the machine still exists, and check its DNS record.",
    ProbeFailure.EARLY_CERTIFICATE: "Check the clocks of the client, the servers and the CA.",
}


def condition(visit: LossReport) -> str:
    """Return what follows the client's name in a sentence, or "" without a probe."""
    failure = visit.failure
    if failure is None:
        return _CUT_OFF if visit.answers else ""
    if failure.is_bad_certificate:
        return f"runs, but {failure.value}"
    if failure.is_running:
        return f"{_CUT_OFF}. It {failure.value}"
    return str(failure.value)


def brief_of_one(name: str, visit: LossReport | None, listed_state: str) -> Brief:
    """Return the message about the client *name*. *listed_state* is the sentence about its status in Nomad."""
    if visit is None or not condition(visit):
        return NO_BRIEF
    title = ""
    if _has_bad_certificate(visit):
        title = f"Client {name} is cut off by a TLS error"
    elif visit.answers:
        title = f"Client {name} runs, but is cut off"
    cause = f"Client {name} {condition(visit)}." if visit.answers else f"Client {name} is lost: it {condition(visit)}."
    return Brief(title=title, cause=cause, step=_step(visit), evidence=listed_state)


def brief_of_many(visits: Mapping[str, LossReport], lost: Collection[str], summary: str) -> Brief:
    """Return the message about the *lost* clients. Only a few are probed, and *visits* has their results by name."""
    probed = {name: visit for name, visit in sorted(visits.items()) if condition(visit)}
    if not probed:
        return NO_BRIEF
    title = ""
    if all(map(_has_bad_certificate, probed.values())):
        title = f"{len(lost)} clients are cut off by TLS errors"
    elif all(visit.answers for visit in probed.values()):
        title = f"{len(lost)} clients run, but are cut off"
    examples: dict[str, str] = {}
    for name, visit in probed.items():
        examples.setdefault(condition(visit), name)
    sentences = [f"Client {name} {text}." for text, name in examples.items()]
    if len(examples) == 1 and len(probed) > 1:
        sentences.append(f"All {len(probed)} clients that Outrider probed fail in this way.")
    sentences = sentences[:_NAMED_MAX]
    if not any(visit.answers for visit in probed.values()) and len(lost) > 1:
        sentences.insert(0, f"Clients {named_clients(lost)} are lost.")
    steps = set(map(_step, probed.values()))
    step = steps.pop() if len(steps) == 1 else ""
    return Brief(title=title, cause=" ".join(sentences), step=step, evidence=summary)


def _has_bad_certificate(visit: LossReport) -> bool:
    return visit.failure is not None and visit.failure.is_bad_certificate


def _step(visit: LossReport) -> str:
    if visit.failure in _STEPS:
        return _STEPS[visit.failure]
    if _has_bad_certificate(visit):
        return _RENEW
    return _READ_LOG if visit.answers else ""

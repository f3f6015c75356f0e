"""Compares the answer of `ok-to-stop` with what the stop did to the jobs. Pure."""

from dataclasses import dataclass

YES = 0
NO = 1


@dataclass(frozen=True)
class Measured:
    """Keys of jobs. *after* has the jobs that answered in each round of requests after the stop."""

    before: set[str]
    after: list[set[str]]
    without_file: set[str]


def harms(state, measured):
    """Return a sentence for each harm that the question did not accept."""
    assert measured.after, "nothing was measured after the stop"
    silent = measured.before - set.intersection(*measured.after)
    accepted = {state.accepted}
    sentences = [f"{key} stopped answering" for key in sorted(silent - accepted)]
    sentences += [f"{key} lost its file" for key in sorted(measured.without_file - accepted)]
    return sentences


def mistake(state, code, measured):
    """Return why the exit code is wrong, or "" if it is right."""
    if code not in {YES, NO}:
        return f"exit code {code}, although everything can be read"
    harm = ", ".join(harms(state, measured))
    if harm and code == YES:
        return f"yes, but {harm}"
    if harm and state.restarts:
        return f"tasks must survive a restart of the agent, but {harm}"
    is_justified = state.main.justifies_no and state.main.key != state.accepted
    if code == NO and not harm and not is_justified:
        return "no, but the stop was harmless"
    return ""

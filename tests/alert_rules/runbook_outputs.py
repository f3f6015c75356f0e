"""How the tests tell good output of a runbook's check from bad, by the title of the check.

A check that says what to look for may have only one of the two. Output that matches both is bad.
"""

import re
from dataclasses import dataclass

from alert_rules.alerts import BY_NAME
from alert_rules.runbooks import RunbookError, parse_runbook, runbook_page
from alert_rules.runbooks.pages import runbook_names

NOTHING = r"\A\s*\Z"
ZERO = r"=> 0 @"
POSITIVE = r"=> (0\.[0-9]|[1-9])"
SERIES = r"=> -?[0-9]"


@dataclass(frozen=True)
class Output:
    """Patterns for the output of a check. With *limit*, a query's value above it is bad, and any other is good."""

    good: str = ""
    bad: str = ""
    limit: float | None = None
    is_timed: bool = False
    """Whether an overloaded machine can make it bad on a healthy cluster. Any check with a limit can be, too."""

    @property
    def kinds(self):
        """The kinds of output that can be recognized."""
        return {kind for kind in ("good", "bad") if getattr(self, kind) or self.limit is not None}

    def lines(self, kind, text):
        """Return the lines of *text* that are "good" or "bad"."""
        if self.limit is None:
            return [line for line in text.splitlines() if re.search(getattr(self, kind), line)]
        values = re.findall(r"^(.* => (\S+) @.*)$", text, re.MULTILINE)
        return [line for line, value in values if (float(value) > self.limit) == (kind == "bad")]

    def judged(self, text):
        """Return "bad" or "good", or "" for output that is neither."""
        for kind in sorted(self.kinds):
            pattern = getattr(self, kind)
            if re.search(pattern, text, re.MULTILINE) if pattern else self.lines(kind, text):
                return kind
        return ""


def _above(alert, number):
    return Output(limit=BY_NAME[alert].number(number).default)


_LISTS = Output(NOTHING, SERIES)
_EVENTS = Output(NOTHING, SERIES, is_timed=True)
_COUNTS = Output(ZERO, POSITIVE)
_IS_UP = Output(r"=> 1 @", rf"{ZERO}|{NOTHING}")
_ANSWERS = Output(r"^200$", r"^(000|503)$")
_ERRORS = Output(NOTHING, r'^"lastError":"', is_timed=True)
_EXIT = Output(bad=r"Exit Code: 1\b")


def _from_the_pages():
    """Yield the checks whose line "Good:" says exactly what to expect."""
    for look in (look for name in runbook_names() for look in _looks(name)):
        if look.good == "no output.":
            yield look.title, _LISTS
        elif quoted := re.match(r"the output contains `([^`]+)`", look.good or ""):
            yield look.title, Output(re.escape(quoted[1]))


def _looks(alert):
    try:
        return parse_runbook(alert, runbook_page(alert)).runnable
    except RunbookError:
        return ()  # `runbook_rules.problems` reports it.


OUTPUTS = dict(_from_the_pages()) | {
    # Servers.
    "Raft peers": Output(r"(leader|follower) +true", r"No cluster leader|follower +false"),
    "Server health": Output(r"^Healthy: true", r'"Healthy":false', is_timed=True),
    "Failures tolerated": Output(r"FailureTolerance: [1-9]", r'FailureTolerance"?: ?0', is_timed=True),
    "Missing servers": _COUNTS,
    "Surplus servers": _COUNTS,
    "Expected servers": Output(r"=> [1357] @", r"=> ([24689]|[0-9]{2}) @"),
    "Leaders": Output(SERIES, r"=>.*\n.*=>"),
    "Leaders of the other regions": Output(rf"{NOTHING}|{POSITIVE}", ZERO),
    "Failed elections": _EVENTS,
    "Lost leases": _EVENTS,
    "Servers that lost the lease": _EVENTS,
    "Last contact with the followers": Output(limit=200),
    "Raft lag": Output(limit=250),
    "Commit latency": _above("NomadCommitSlow", "limit"),
    "Disk latency of the followers": Output(limit=50),
    "Busy share of the Raft threads": _above("NomadRaftSaturated", "share"),
    "Entries since the last snapshot": _above("NomadRaftLogGrowing", "entries"),
    "Versions in use": Output(SERIES, r"=>.*\n.*=>"),
    "Version of each server": Output(r" alive "),
    # Gossip.
    "Gossip members": Output(r" alive ", r" (failed|left) "),
    "Servers that reported a failure": _EVENTS,
    "Servers that saw a member return": _EVENTS,
    "Live members that each server sees": Output(r"=> 3 @", r"=> [12] @"),
    # Agents and their metrics.
    "Metrics of the agent": Output(r"^nomad_runtime_alloc_bytes", r"connection refused|415"),
    "Share of descriptors in use": _above("NomadFileDescriptorsLow", "share"),
    "Scrapes of the servers": _IS_UP,
    "Scrape errors": _ERRORS,
    "Changes that Prometheus sees": Output(POSITIVE, ZERO, is_timed=True),
    "Changes between two requests": Output(r"^ *1 nomad_", r"^ *2 nomad_"),
    "Scrape duration": Output(limit=0.5),
    "Number of series": Output(limit=50_000),
    # Clients.
    "Clients": Output(r" ready$", r" (down|disconnected)$"),
    "Eligibility of the clients": Output(r" eligible ", r" ineligible "),
    "Events of the client": Output(r"Node registered", r"Node drain strategy set|Node marked as ineligible"),
    "Missed heartbeats": _EVENTS,
    "Heartbeat interval": _above("NomadHeartbeatsStretched", "limit"),
    "Draining clients": _COUNTS,
    "Allocations on the draining client": Output(r"no client is draining", r" run +running "),
    "Allocations and resources of the client": Output(r"^[0-9]+/[0-9]+ MHz .*B/.*B .*B/"),
    "Disk usage": Output(SERIES),
    "Memory usage": Output(SERIES),
    "Inode usage": Output(SERIES),
    "Unallocated memory": Output(POSITIVE),
    "Unallocated CPU": Output(POSITIVE),
    "Evaluations that wait for a worker": Output(ZERO, POSITIVE, is_timed=True),
    "Status of the client": Output(r"Node registered"),
    "Memory of the servers": Output(SERIES),
    "Status of the plugin": Output(r"no plugins with prefix or ID"),
    # Scheduling.
    "Blocked evaluations": _COUNTS,
    "Blocked jobs": Output(r"No evals found", r" blocked "),
    "Pending evaluations": Output(r"No evals found", r" pending ", is_timed=True),
    "Failed evaluations": Output(r"No evals found", r" failed ", is_timed=True),
    "Recent evaluations": Output(r" complete "),
    "Queue length": _above("NomadEvaluationBacklog", "evaluations"),
    "Evaluations in progress": Output(ZERO, POSITIVE, is_timed=True),
    "Scheduling time": _above("NomadSchedulingSlow", "limit"),
    "Plan queue": _above("NomadPlanQueueBacklog", "plans"),
    # Jobs.
    "Most likely cause": Output(r" has been healthy since ", r"^Cause .* exited with code 1\."),
    "Groups that are down": _LISTS,
    "Memory of the tasks": Output(rf"{NOTHING}|=> 0", r"=> (0\.9|1)"),
    "Memory of each allocation": Output(r"alloc_id=.* => [0-9]"),
    "Throttled periods": Output(rf"{NOTHING}|{ZERO}"),
    "CPU limit of the task": Output(r'"CPU": [1-9]|"Name": "(server|proxy)"'),
    "Status of the job": Output(r" run +running ", r" (run|stop) +failed |\* (Dimension|Resources|Constraint)"),
    "Allocations of the job": Output(r" run +running ", r" unknown "),
    "Versions of the job": Output(r"^(Version|Stable) += "),
    "Task events": Output(r"Task started by client", r"Exit Code: 1\b|Missing: "),
    "Task events of a failed allocation": _EXIT,
    "Task events of the failed version": _EXIT,
    "Task events of the run": _EXIT,
    "Task logs": Output(r"(?s)^== proxy -stdout\nproxy is ready", r"^error: "),
    "Health checks": Output(bad=r"^(Name|Output) += |^Status += +failure"),
    "Deployment": _LISTS,
    "Latest deployment": Output(r"^Description += Deployment completed", r"^Description += Deployment is running"),
    "Duration of the run": _LISTS,
    "Status of the failed run": Output(bad=r" run +failed "),
    "Status of the waiting run": Output(bad=r"\* (Dimension|Resources|Constraint)"),
    "Unfinished run": Output(bad=r"^ID += .*/periodic-"),
    "Blocking run": Output(bad=r"^ID += .*/periodic-"),
    "Earlier runs": Output(bad=r"/periodic-[0-9]+ +(running|pending)"),
    # Prometheus, Alertmanager and the exporter.
    "Scrapes of serve": _IS_UP,
    "Scrapes of the Alertmanagers": _IS_UP,
    "Scrapes of the Prometheus servers": _IS_UP,
    "Health of serve": _ANSWERS,
    "Readiness of the process": _ANSWERS,
    "Watched namespaces": Output(r'namespace="(default|shop)"'),
    "Last reload": _IS_UP,
    "Failed rule evaluations": _COUNTS,
    "Errors of the rules": _ERRORS,
    "Fresh samples in Prometheus": Output(r"=> 1 @", r"query error"),
    "Watchdog in Prometheus": Output(r"=> 1 @", r"query error"),
    "Watchdog in Alertmanager": Output(r"^Watchdog .* active", r"amtool: error"),
}

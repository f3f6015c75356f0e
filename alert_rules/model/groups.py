"""The groups of the rule file, one for each subject.

Prometheus evaluates the rules of a group in order and at one timestamp, but each group at a different offset. So a rule
sees another group's series up to one evaluation late. To save that time, a page has its inputs in its own group.
"""

from enum import Enum

RULES_MAX = 20
"""The most rules that Mimir and Grafana Cloud accept in one group by default."""


class Group(Enum):
    """A rule group. The value is its comment in the rule file, which has the groups in this order."""

    EXPECTED = "The number of servers that each region should have."
    QUORUM = "The leader and the quorum of each region."
    CLIENTS = "The loss of a zone or of many clients."
    NODES = "Single clients that are down or accept no work."
    HEARTBEATS = "Heartbeats from the clients to the leader."
    VOTERS = "The voters that the leader counts, their health, and the failures that a region tolerates."
    SERVERS = "Single servers that are down, and the number of servers."
    ELECTIONS = "Elections and the leader's lease."
    RAFT = "The speed of Raft, and its log."
    STARTING = "The test job, and faults that keep tasks from starting although the region has a leader."
    PLANS = "The speed of the scheduler, and its plans."
    SCHEDULER = "Evaluations that wait, hang or fail."
    REGIONS = "Connections to other regions and to Consul."
    GOSSIP = "Gossip between the servers."
    AGENTS = "Scrapes, certificates, resources and versions of the agents."
    EXPORTER = "Whether `outrider serve` can see the jobs and the agents."
    JOB_WARNINGS = "Jobs that fail, stall or lack allocations. A job has one of these warnings at a time."
    JOB_HEALTH = "Jobs that are down, or that run with a broken part."
    BATCH = "Batch and periodic jobs."
    USAGE = "Resource usage. These rules read every allocation or client, so they run once a minute."
    CAPACITY = "Room for work: clients, disks, memory, CPU and volumes."
    MONITORING = "Prometheus and Alertmanager."

    @property
    def title(self) -> str:
        """The group's name in the rule file."""
        return "outrider-" + self.name.lower().replace("_", "-")

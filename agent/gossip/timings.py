"""How often members are probed and how long they are suspected, for near and far members.

Source: hashicorp/memberlist (`DefaultLANConfig`, `DefaultWANConfig`), with one difference. There, each member probes
one other per interval, in a new random order each round, so a dead member may not be probed for a long time. Here, as
many are probed per interval as needed to finish a round within `round_intervals_max`, in a fixed order.
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Timings:
    """The pace of gossip with one kind of member."""

    probe_interval_seconds: float
    probe_timeout_seconds: float
    """Time for the direct answer. Then others are asked to probe, until the interval is over."""
    round_intervals_max: int
    """Intervals in which every member is probed once."""
    indirect_probes: int
    """Members that are asked to probe one that did not answer."""
    suspicion_multiplier: int
    """The shortest suspicion before a member counts as failed, in probe intervals."""
    suspicion_longest_multiplier: int
    """How many times longer a suspicion lasts while no other member shares it."""
    gossip_interval_seconds: float
    gossip_members: int
    """Members that get the news at each interval."""
    retransmit_multiplier: int
    """How often news is sent, multiplied by the natural logarithm of the number of members."""
    push_pull_interval_seconds: float
    stream_timeout_seconds: float
    gossip_to_failed_seconds: float
    """How long a failed member still gets news, so that it can refute the failure if it is alive."""


LAN = Timings(
    probe_interval_seconds=1.0,
    probe_timeout_seconds=0.5,
    round_intervals_max=2,
    indirect_probes=3,
    suspicion_multiplier=4,
    suspicion_longest_multiplier=6,
    gossip_interval_seconds=0.2,
    gossip_members=3,
    retransmit_multiplier=4,
    push_pull_interval_seconds=30.0,
    stream_timeout_seconds=5.0,
    gossip_to_failed_seconds=30.0,
)
"""Within a region. At worst, 2 s until somebody probes the dead member, 1 s without an answer, 4 s of suspicion (5.2 s
with 20 members) and one round of gossip: below 8 s with up to 20 members. Nomad uses WAN timings everywhere and takes
37 to 43 s."""

WAN = Timings(
    probe_interval_seconds=5.0,
    probe_timeout_seconds=3.0,
    round_intervals_max=4,
    indirect_probes=3,
    suspicion_multiplier=6,
    suspicion_longest_multiplier=6,
    gossip_interval_seconds=0.5,
    gossip_members=4,
    retransmit_multiplier=4,
    push_pull_interval_seconds=60.0,
    stream_timeout_seconds=10.0,
    gossip_to_failed_seconds=60.0,
)
"""Between regions, and within one where `gossip_timings = "wan"` says that its servers are far apart."""

PROFILES = {"lan": LAN, "wan": WAN}

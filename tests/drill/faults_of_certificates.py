"""Certificate faults on agents with mutual TLS: imminent expiry, and a routine renewal that must not alert."""

from tests.drill.actions import RenewCertificates, ShortCertificate
from tests.drill.fault import FOLLOWER, LEADER, Fault, Setup, on, one

_WEEK_SECONDS = 7 * 86_400.0
_HALF_DAY_SECONDS = 43_200.0
_READ_SECONDS = 2.0
"""Time for an agent to reload its certificates and update their metrics, which it does every second."""
_SILENCE_SECONDS = 20.0
_MEASURED_SINCE = "1.11.3"
"""The first Nomad version that exports certificate expiry."""
_SMALL = (3,)
"""Certificate alerts are per agent, so the number of servers does not matter."""

CERTIFICATE_FAULTS = (
    Fault(
        name="certificate-expiring",
        what="A follower's certificate is replaced by one that ends in a week, and read on SIGHUP.",
        action=ShortCertificate(FOLLOWER, _WEEK_SECONDS),
        arrives=on(_SMALL, one("NomadCertificateExpiring", needs_seconds=_READ_SECONDS)),
        nomad_since=_MEASURED_SINCE,
        setup=Setup.TLS,
    ),
    Fault(
        name="certificate-expires-today",
        what="The leader's certificate is replaced by one that ends in 12 h, and read on SIGHUP.",
        action=ShortCertificate(LEADER, _HALF_DAY_SECONDS),
        arrives=on(_SMALL, one("NomadCertificateAlmostExpired", needs_seconds=_READ_SECONDS)),
        nomad_since=_MEASURED_SINCE,
        setup=Setup.TLS,
    ),
    Fault(
        name="certificates-renewed",
        what="Every certificate is replaced and read on SIGHUP, agent by agent, the leader last.",
        action=RenewCertificates(),
        arrives=on(_SMALL),
        setup=Setup.TLS,
        lasts_seconds=_SILENCE_SECONDS,
    ),
)

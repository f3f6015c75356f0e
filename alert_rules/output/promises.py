"""The promises about pages and their limits, for the manual."""

from alert_rules.alertmanager.routes import START_DELAY
from alert_rules.promised import AFTER_MARKED_SECONDS, PROMISES

_TEXT = f"""\
## Promises

With `outrider serve`, the default settings, and a Prometheus that scrapes every 5 s. [Other stacks](../operate/back-ends.md) are slower.

| page | you are paged when | within | it ends when |
|---|---|---|---|
| NomadQuorumLost | Most servers are gone and there is no leader, or nothing answers at all. | {{NomadQuorumLost:g}} s | There is a leader. |
| NomadNoLeader | Most servers run, but elect no leader. | {{NomadNoLeader:g}} s | There is a leader. |
| NomadTwoLeaders | Two servers lead at once. | {{NomadTwoLeaders:g}} s | Only one leads. |
| NomadZoneDown | All servers and clients of a datacenter are gone. | {{NomadZoneDown:g}} s | One is back. |
| NomadManyClientsDown | One outage took down at least two clients, and at least 20 % of all clients. Drained and replaced clients do not count. | {AFTER_MARKED_SECONDS:g} s after Nomad marks them | Enough are back, replaced or made ineligible. |
| NomadKeyringBroken | A server is missing a root key. | {{NomadKeyringBroken:g}} s | It has the key. |
| NomadJobDown | A service or system group had served for 10 s, and has now been down for 30 s. | {{NomadJobDown:g}} s, plus a failing check's interval | It has served for 30 s (5 minutes more if it is flapping), or is stopped, removed or scaled to zero. |
| NomadCertificateAlmostExpired | A certificate is about to expire. | {{NomadCertificateAlmostExpired:g}} s | It is renewed. |
| OutriderBlind | Outrider cannot read the jobs. | {{OutriderBlind:g}} s. OutriderJobsUnwatched warns within {{OutriderJobsUnwatched:g}} s. | It can read them. |

A group serves while one allocation [that users can reach](../jobs/judging.md) runs all its main tasks, and each service passes its checks on some allocation.
Checks that never passed are ignored. When a deployment or drain replaces a healthy group, the 30 s start at the replacement's first failure or
`healthy_deadline`.

Each page names what broke, and keeps its team and severity. It stays open while Outrider restarts or cannot see, and
[expires](../on-call/ends.md) after a day of that. "Resolved" arrives within 100 s. A shared [incident](../on-call/incidents.md) pages once; its updates and its end can
take five minutes longer.

### Limits

1. **A page waits while Prometheus or Alertmanager is down,** and up to 65 s longer. Pages about jobs also need
   `serve`, its token and a leader, and resume 15 s after all are back. Only the dead man's switch reports a dead Prometheus or Alertmanager.
2. **Alertmanager keeps alerts only in memory.** It can resolve a page after 3 minutes without Prometheus, and for a minute after a restart
   without `{START_DELAY}`. If Prometheus starts during or after that delay, its alerts can be missing when the
   delay ends. Prometheus before 3.12 sends them a minute after its start. A newer one sends nearly all within 5 s.
   A shared incident can meanwhile omit jobs that are down, or be resolved and then page again. A "resolved" is lost if it is under way when both programs stop.
3. **Outrider knows what Nomad reports.** Nomad marks a lost client after 10 to 30 s, later with over 500 clients, and
   after 5 minutes if a leader is elected meanwhile. `serve` then checks up to 500 clients itself within 30 s, or 100 s
   behind a firewall. Allocations on a disconnected client neither open nor end a page.
   A follower that accepts connections but cannot open any counts as healthy.
4. **Checks and catalogs have no history.** A change counts from the next read, which for Nomad's catalog can be 40 s later. OutriderJobsSkipped
   warns if checks are read too late, or if a job is past a [limit](../operate/size.md#limits).
5. **An automatic revert counts as deliberate** if it removes the group, scales it to zero or turns its alerts off.
6. **A scale-out can hide a loss.** Each client that joins a node pool replaces one older, lost client, which then raises
   no alert. That includes clients that joined up to 5 minutes before the loss, whatever their size.
7. **If no process has its state, `serve` [starts from what Nomad shows](../operate/serve.md#state).** An open page
   can then become a warning, or be resolved and sent again.
8. **Two `serve` processes must reach each other,** or one outage can page twice, or be resolved early. The clocks of Nomad's agents must
   agree within a few seconds.
9. **Alertmanager can mistake a new page for a repeat,** and hold it until `repeat_interval`. That needs a silence or
   restart that hid the end of the last page. It affects a job that fails again within two minutes, and an outage of the
   cluster whose start `serve` did not see. A silence on the first alerts of a shared
   incident delays its other alerts by up to five minutes. If a job moves to a new incident, the "resolved" of the old
   incident can arrive after the new page.
10. **Without `serve`,** jobs and the keyring are not watched. A client that is replaced without a drain counts as lost.
    For 6 minutes after an election, so does a client that Prometheus cannot scrape. On other stacks, a quorum loss of less than a minute can go unreported.
    If Prometheus cannot scrape any server, NomadQuorumLost fires even if the region is healthy.
"""


def promises() -> str:
    """Return the section of the page, in Markdown."""
    return _TEXT.format_map({alert: promise.seconds for alert, promise in PROMISES.items()})

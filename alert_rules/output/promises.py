"""The promises about pages and their limits, for the manual."""

from alert_rules.alerts import BY_NAME

AFTER_MARKED_SECONDS = 20.0
"""The time of NomadManyClientsDown, counted from when Nomad marks the clients as down."""

_TEXT = f"""\
## Promises

These times hold with `outrider serve`, three or more servers and the default settings.
[Other set-ups](#other-set-ups) are slower.

| page | you are paged when | within | it ends when |
|---|---|---|---|
| NomadQuorumLost | Most servers are dead or hang, and there is no leader. Or no Nomad agent answers. | {{NomadQuorumLost:g}} s. If nothing answers, Prometheus pages within {BY_NAME["NomadQuorumLost"].promise.without_serve:g} s. | There is a leader. |
| NomadNoLeader | Most servers answer, but elect no leader. | {{NomadNoLeader:g}} s | There is a leader. |
| NomadTwoLeaders | Two servers lead at once. | {{NomadTwoLeaders:g}} s | Only one leads. |
| NomadConnectionsBlocked | Servers answer on open connections, but none accepts a new one. | {{NomadConnectionsBlocked:g}} s | One server has accepted six consecutive connections. |
| NomadZoneDown | All servers and clients of a datacenter are gone. | {{NomadZoneDown:g}} s | One is back. |
| NomadManyClientsDown | One outage took down at least two clients, and at least 20 % of all clients. Drained and replaced clients do not count. | {AFTER_MARKED_SECONDS:g} s after Nomad marks them | Enough are back, replaced or made ineligible. |
| NomadKeyringBroken | A server is missing a root key. | {{NomadKeyringBroken:g}} s | It has the key. |
| NomadClusterReplaced | The servers deny Outrider's token, and have only new signing keys. | {{NomadClusterReplaced:g}} s | A known key is back, or Outrider can read the jobs. |
| NomadJobDown | A service or system group had served for 10 s, and has now been down for 30 s. | {{NomadJobDown:g}} s, plus a failing check's interval | It has served for 30 s (5 minutes more if it is flapping), or is stopped, removed or scaled to zero. |
| NomadCertificateAlmostExpired | A certificate is about to expire. | {{NomadCertificateAlmostExpired:g}} s | It is renewed, or its agent has been down for a day. |
| OutriderBlind | Outrider cannot read the jobs, or cannot send their alerts. | {{OutriderBlind:g}} s. OutriderJobsUnwatched warns within {{OutriderJobsUnwatched:g}} s. | It can do both. |

A group serves while one allocation [that users can reach](../jobs/judging.md) runs all its main tasks, and each service passes its checks on some allocation.
Checks that never passed are ignored. When a deployment or drain replaces a healthy group, the 30 s start at the replacement's first failure or
`healthy_deadline`. They start at once if an earlier replacement of that deployment or drain has failed.
After [a reboot](../on-call/incidents.md#reboots), they start 90 s after the boot.

Each page names what broke, and keeps its team and severity. It stays open while Outrider restarts or cannot see.
It [expires](../on-call/ends.md) if Outrider cannot see for a day. "Resolved" arrives within 100 s. A shared [incident](../on-call/incidents.md) pages once. Its updates come
every 45 s through Alertmanager, and can take five minutes with `--notify`.

### Other set-ups

`outrider alert list` prints the times for the settings of a full installation. With the default settings, in seconds:

| servers | `serve` | NomadQuorumLost | NomadNoLeader | NomadJobDown |
|---|---|---|---|---|
| 3 or more | yes | 20 | 38 | 50 |
| 1 or 2 | yes | 29 | 39 | 50 |
| 3 or more | no | 27 | 41 | never |
| 1 or 2 | no | 46 | 61 | never |

- One or two servers lose their quorum at every restart, so `serve` waits 25 s for a leader. If nothing answers in such a region, as
  when its only machine is switched off, Prometheus pages within 50 s.
- A `serve` that has seen no leader since its start waits two minutes, because the servers may be booting. Prometheus can page sooner.
- With [`serve --notify`](../start/standalone.md), a region in which nothing answers pages after about 30 s.

### Limits

1. **A page needs a running Alertmanager,** unless you use `serve --notify`. Only the dead man's switch reports a dead one.
   Pages about jobs also need `serve`, its token and a leader, and resume 15 s after all are back.
   An outage that is over by then does not page. If Nomad's task events show it, you get [one warning](../on-call/incidents.md#outages-that-outrider-could-not-see)
   within 100 s. Failing checks and a lack of room leave no events.
   Alertmanager does not say which alerts it has delivered. It drops one that ends while its receiver is failing, and
   OutriderNotificationsFailing warns. After a restart, a reload or a silence, an update can call the same job over again.
2. **The alerts of Prometheus are less reliable than those of `serve`.** They can resolve after 3 minutes without Prometheus, or in
   the minute after a restart of Alertmanager. An end is lost during a silence, and if Alertmanager crashes before it has sent that end. They are slower on [other stacks](../operate/back-ends.md).
3. **Outrider knows what Nomad reports.** Nomad marks a lost client after 10 to 30 s, later with over 500 clients, and
   after 5 minutes if a leader is elected meanwhile. `serve` then checks up to 500 clients itself within 30 s, or 100 s
   behind a firewall. While a disconnected client answers `serve`, its allocations neither open nor end a page.
   A page ends only when the client confirms that the tasks run. The servers are believed if it has no statistics of them, after six
   minutes without a clear answer, and beyond 32 recovering allocations. Machines with one node ID look like one if they share a name or an address.
   A follower that accepts connections but cannot open any counts as healthy.
4. **Checks and catalogs have no history.** A change counts from the next read, which for Nomad's catalog can be 40 s later. OutriderJobsSkipped
   warns if checks are read too late, or if a job is past a [limit](../operate/size.md#limits).
5. **Without `serve`,** jobs, the keyring and new connections are not watched, and a failed scrape counts as a dead agent.
   So a client that is replaced without a drain counts as lost, and so does one that Prometheus cannot scrape.
   If Prometheus cannot scrape any server, NomadQuorumLost fires even if the region is healthy.
   Clients that Nomad has lost while their scrapes work do not page: NomadHeartbeatsMissed warns.
   If service discovery drops dead clients, their page resolves. A restart of Prometheus begins each wait again.
   On other stacks, a quorum loss of less than a minute can go unreported.
   All this also applies while `serve` runs but reaches no Alertmanager.
6. **NomadConnectionsBlocked and NomadServerBlocked need a connection from before the fault.** A `serve` that starts or gets a new token
   during the fault sees only timeouts, as it does when it is cut off behind a proxy or a tunnel. It keeps these alerts open, but
   cannot open them. If clients report a leader, OutriderJobsUnwatched warns, and the page comes after 15 minutes.
   If no client answers, `serve --notify` pages with NomadQuorumLost within about two minutes, even if the first page is open.
7. **Of two `serve` processes, [one decides](../operate/delivery.md#two-processes).** A handover may delay a page by 10 s. While they cannot reach
   each other, one outage can page twice, or be resolved early. The clocks of Nomad's agents must agree within a few seconds.
8. **A `serve` that loses its state forgets what it has sent.** So does one that restarts on a read-only disk, or after another program has used up its
   [reserve](serve.md#storage). OutriderStateUnsaved warns of both.
   It can then repeat a page, and leave out an end, an update or an outage that is over. With `--notify`, it also forgets silences and acknowledgements.
   Without state, it only warns of clients that are already down, and of jobs without
   [proof that they have worked](serve.md#a-start-without-state). It does not notice a job that Nomad has lost too.
   A second `serve` preserves the open pages. So does Alertmanager, unless it has restarted and `serve` has not seen the jobs again.
"""


def promises() -> str:
    """Return the section of the page, in Markdown."""
    return _TEXT.format_map({alert: spec.promise.seconds for alert, spec in BY_NAME.items()})

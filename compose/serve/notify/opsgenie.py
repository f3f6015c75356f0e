"""Closes an alert of Opsgenie or Jira by its alias. Apprise names the ID of a request, which closes nothing."""

from urllib.parse import quote

from apprise.plugins.jira import JIRA_API_LOOKUP, NotifyJira
from apprise.plugins.opsgenie import OPSGENIE_API_LOOKUP, NotifyOpsgenie

from telemetry.apis.sessions import new_session


def close_by_alias(plugin: NotifyOpsgenie | NotifyJira, note: str) -> bool:
    """Return whether the service has accepted the request. Raises requests.RequestException."""
    addresses = JIRA_API_LOOKUP if isinstance(plugin, NotifyJira) else OPSGENIE_API_LOOKUP
    body = {"source": plugin.app_desc, "note": note}
    if plugin.user:
        body["user"] = plugin.user
    with new_session() as session:
        session.trust_env = True  # It needs the same proxy and CAs as Apprise.
        answer = session.post(
            f"{addresses[str(plugin.region_name)]}/{quote(plugin.alias, safe='')}/close",
            params={"identifierType": "alias"},
            json=body,
            headers={"Authorization": f"GenieKey {plugin.apikey}", "User-Agent": plugin.app_id},
            verify=plugin.verify_certificate,
            timeout=plugin.request_timeout,
            allow_redirects=plugin.redirects,
        )
    return answer.ok

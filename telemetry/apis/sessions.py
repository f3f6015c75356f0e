"""Sessions of `requests` whose timeout covers the whole response. `answer_time.py` says why."""

from typing import Any

import requests
import urllib3
from requests.adapters import HTTPAdapter

from telemetry.apis.answer_time import TimelyPool, TimelySecuredPool

_POOLS = {"http": TimelyPool, "https": TimelySecuredPool}


class TimelyAdapter(HTTPAdapter):
    """An adapter whose timeout covers the whole response. Verifies certificates against *server_name*, if set."""

    def __init__(self, server_name: str = "") -> None:
        self._server_name = server_name
        super().__init__()

    def init_poolmanager(self, *args: Any, **kwargs: Any) -> None:
        """Create the pools. OpenSSL uses the server name for SNI and for hostname verification."""
        if self._server_name:
            kwargs["server_hostname"] = self._server_name
        super().init_poolmanager(*args, **kwargs)
        self.poolmanager.pool_classes_by_scheme = _POOLS

    def proxy_manager_for(self, proxy: str, **options: Any) -> Any:
        """Use the same CAs and time limit behind an HTTP proxy. A SOCKS proxy needs its own pools."""
        manager = super().proxy_manager_for(proxy, **options)
        if isinstance(manager, urllib3.ProxyManager):
            manager.pool_classes_by_scheme = _POOLS
        return manager


def use_in(session: requests.Session, server_name: str = "") -> None:
    """Make *session* send its requests through `TimelyAdapter`."""
    session.mount("http://", TimelyAdapter())
    session.mount("https://", TimelyAdapter(server_name))


def new_session(authorities: str = "", cert_file: str = "", key_file: str = "") -> requests.Session:
    """Return a session that uses `TimelyAdapter`.

    It ignores proxies and .netrc, whose password would replace a token.
    """
    session = requests.Session()
    session.trust_env = False
    session.verify = authorities or True
    session.cert = (cert_file, key_file) if cert_file else None
    session.headers["User-Agent"] = "outrider"
    use_in(session)
    return session

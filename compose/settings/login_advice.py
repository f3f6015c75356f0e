"""What to do when a program of the monitoring refuses TLS or a login."""

import requests

from telemetry.apis.answer_time import cause_of

_OF_TLS_ERRORS = (
    ("certificate is not valid for", "use an address that the certificate names"),
    ("certificate verify failed: certificate has expired", "renew the server's certificate"),
    ("certificate verify failed", "set `{section}.ca_file` to the CA that signed the server's certificate"),
    ("WRONG_VERSION_NUMBER", "this port does not use TLS, so start the address with http://"),
    ("RECORD_LAYER_FAILURE", "this port does not use TLS, so start the address with http://"),
)
"""Pairs of an error substring and its fix. The first match wins."""
_OF_OTHER_TLS_ERRORS = "check `ca_file`, `cert_file` and `key_file` under `{section}` in outrider.yaml"


def tls_remedy(error: Exception, section: str) -> str:
    """Return the fix for *error*, or "" if it is no TLS error. *section* has the login in outrider.yaml."""
    if not isinstance(error, requests.exceptions.SSLError):
        return ""
    remedy = next((remedy for sign, remedy in _OF_TLS_ERRORS if sign in cause_of(error)), _OF_OTHER_TLS_ERRORS)
    return remedy.format(section=section)


def login_remedy(section: str) -> str:
    """Return the fix for the status 401."""
    return f"set a valid `username` and `password_file`, or a `token_file`, under `{section}` in outrider.yaml"

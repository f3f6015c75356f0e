"""Hides the credentials in Nomad's errors and in a job's settings, for a reader who may read the job. Pure.

`outrider why` is pasted into tickets, and its answers are stored and shown on the web pages. Unlike a quote, the result
keeps paths, addresses and IDs. A command line can have a secret anywhere, so only its ordinary words pass.
"""

import re
from functools import lru_cache

from telemetry.nomad.quoting import GAP, is_ordinary, without_labelled_values

_READ_MAX = 4_000
_LOGIN = re.compile(r"(?<=://)[^\s\"`]*@(?!sha256:)|(?<![^\s\"`=])[\w.-]+:[^\s\"`@/]+@(?!sha256:)(?=\w)")
_QUERY = re.compile(r"(?<=[\w/]\?)[\w%.-]+=[^\s\"`]*[^\s\"`:,;]")
_ARGUMENTS = re.compile(r"(?<=args=\[).*(?=\]: )|(?<=args=\[).*", re.DOTALL)
_BEFORE_COMMAND = re.compile(r'\b(?:exec:|binary|file|path=) ?\\*"((?:[^"\\]|\\.)*?)\\*"(?=[:\s]|$)')
_PART = re.compile(r"[^\s\"'=;&|()]+")
_HARMLESS = re.compile(
    rf"--?[a-z][a-z-]{{0,24}}|\d{{1,5}}|[.\w-]*(?:/[\w.-]+)+/?|\$\{{?[\w.]+\}}?|[A-Z][A-Z_]+|\W+|\S*{GAP}\S*"
)
"""An option, a small number, a path, a variable, or what is already masked."""
_URL = re.compile(r"[\w:+]+://.*")
_NAMES_SECRET = re.compile(r"(?i)pass|pwd|token|secret|key|credential|auth(?!or(?![a-z]))|(?<![a-z])pin(?![a-z])")
_SECRET_OPTION = re.compile(r"-p|-u|--user|-[\w-]*(?:pass|pwd|token|secret|key|credential|auth|pin)[\w-]*")
_GLUED_PASSWORD = re.compile(r"-p[a-z-]{5,}")
"""As MySQL's client takes it."""
_COMMANDS = re.compile(r"(?i)command|args|entrypoint")
_MAPS = re.compile(r"(?:Env|Meta|Getter\w+|Header\w*|auth|logging)\b")
_URL_LOGIN = re.compile(r"(?<=://)(?:[^/?#]*|[^/?#:@\[]*:(?!\d*(?:[/?#]|$)).*?)@(?![^/?#]*@)")
"""People leave a slash in a password unescaped. So a colon without a port begins a password."""
_SECRET_PARAMETER = re.compile(
    r"(?<=[?&#])(?:[\w.-]*(?:token|password|passwd|secret|signature|credential|(?:api|access)[_-]?key)|key|pass|pwd|sig|auth)"
    r"=[^&#]*&?",
    re.IGNORECASE,
)
_URL_IN_JSON = re.compile(rb'https?://[^\s"\\]+')


def public_url(url: str) -> str:
    """Return *url* without its login, and without the parameters that name a secret. The rest stays a valid link."""
    public, removed = _SECRET_PARAMETER.subn("", _URL_LOGIN.sub("", url, count=1))
    return public.rstrip("?&#") if removed else public


def without_logins(content: bytes) -> bytes:
    """Return the JSON *content* without the logins in its URLs. Releases up to 0.7.0 stored that of a runbook."""

    def without_login(url: re.Match[bytes]) -> bytes:
        return _URL_LOGIN.sub("", url[0].decode("latin-1"), count=1).encode("latin-1")

    return _URL_IN_JSON.sub(without_login, content) if b"@" in content else content


@lru_cache(maxsize=1_024)  # Every task event passes here, and most have one of a few messages.
def masked(message: str) -> str:
    """Return a *message* of Nomad without logins, queries of URLs, labelled values and the values in command lines."""
    text = message[:_READ_MAX]
    for command in _BEFORE_COMMAND.findall(text):
        if " " in command:
            text = text.replace(command, _masked_command(command))  # The error repeats it without quotes.
    text = _ARGUMENTS.sub(lambda found: _masked_command(found[0]), text)
    return _without_credentials(text)


def names_secret(name: str) -> bool:
    """Return whether the *name* of a variable or a `meta` key suggests that its value is a secret."""
    return _NAMES_SECRET.search(name) is not None


def masked_setting(name: str, value: str) -> str:
    """Return the *value* of the field *name* in a job's diff."""
    if not value:
        return value
    if _MAPS.match(name) and names_secret(name):
        return GAP
    if _COMMANDS.match(name):
        return _masked_command(value)
    return _without_credentials(value)


def _without_credentials(text: str) -> str:
    return without_labelled_values(_masked_urls(text))


def _masked_urls(text: str) -> str:
    return _QUERY.sub(GAP, _LOGIN.sub(f"{GAP}@", text))


def _masked_command(command: str) -> str:
    previous = ""

    def masked_part(found: re.Match[str]) -> str:
        nonlocal previous
        part = found[0]
        is_secret = _SECRET_OPTION.fullmatch(previous) or _GLUED_PASSWORD.fullmatch(part)
        previous = part
        is_harmless = is_ordinary(part) or _HARMLESS.fullmatch(part) or _URL.fullmatch(part)
        return part if is_harmless and not is_secret else GAP

    return _PART.sub(masked_part, _without_credentials(command))

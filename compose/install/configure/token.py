"""Creates Outrider's ACL policy, its token and its password. The only part of `configure` that changes the cluster."""

import re
import secrets
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from compose.install.builder.serve_files import POLICY_NAME, policy_text
from compose.install.configure.found import ConfigureError
from compose.settings.serve import HistorySettings, ServeSettings
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, NomadApi
from telemetry.apis.tokens import TokenError, read_token
from telemetry.nomad.refusals import explained, is_refusal
from telemetry.shared.commands import Place, command
from telemetry.shared.whole_files import File, NotWritten, Way, write_files

PASSWORD_FILE = "serve-password"  # noqa: S105, a name
_DESCRIPTION = "Read-only rights for Outrider; written by `outrider configure`."
_POLICY_PATH = f"/v1/acl/policy/{POLICY_NAME}"
_POLICY_PART = re.compile(r'"[^"]*"|#.*|//.*|\w+|\S')


def create_token(api: ApiSettings, place: Place, file: Path, serve: ServeSettings | None, *, is_own: bool) -> str:
    """Ensure that *file* holds a token with the current policy; return a summary. Raises ConfigureError, NotWritten.

    *is_own* says that the settings already name *file* for this cluster. Otherwise its content is never sent.
    """
    try:
        with NomadApi(api) as session:
            if file.exists():
                _check_token(session, file, is_own=is_own)
                _apply_policy(session, policy_text(serve), place)
                return f"kept the token in {file}"
            _apply_policy(session, policy_text(serve), place)
            # A global token works in every region, including regions that join later.
            body = {"Name": POLICY_NAME, "Type": "client", "Policies": [POLICY_NAME], "Global": True}
            _save(session, session.put("/v1/acl/token", body).value, file)
    except ApiFailure as error:
        if is_refusal(error):
            raise ConfigureError(
                f"{api.address} refused to create a token. --create-token needs a management token in NOMAD_TOKEN. If"
                " your regions are federated, use a token from the authoritative region"
            ) from None
        raise ConfigureError(explained(api.address, error, api)) from None
    kind = "" if serve and serve.test_job else "read-only "
    return f"created the {kind}ACL policy `{POLICY_NAME}` and a token with that policy; the token is in {file}"


def create_password(file: Path) -> str:
    """Ensure that *file* holds a password for `serve.password_file`; return a summary. Raises NotWritten."""
    if file.exists():
        return f"kept the password in {file}"
    write_files([File(file, secrets.token_hex(24) + "\n", mode=0o600)])
    return f"created the password of `outrider serve`; keep {file} out of version control"


def _check_token(session: NomadApi, file: Path, *, is_own: bool) -> None:
    """Raise ConfigureError unless *file* holds a token with our policy. Other files are never overwritten."""
    remedy = "pass a different path to --create-token, or move the file aside if nothing uses it"
    try:
        secret = read_token(file)
    except OSError, TokenError:
        raise ConfigureError(f"{file} exists, but Outrider cannot read a token from it; {remedy}") from None
    if is_own or secret == session.settings.token:
        is_valid = _has_policy(replace(session.settings, token=secret))
    else:
        is_valid = secret in _issued_secrets(session)
    if not is_valid:
        raise ConfigureError(
            f"{file} does not contain a valid token with the policy `{POLICY_NAME}` in this cluster; {remedy}"
        )


def _has_policy(api: ApiSettings) -> bool:
    try:
        with NomadApi(api) as session:
            return POLICY_NAME in (session.get("/v1/acl/token/self").value.get("Policies") or ())
    except ApiError as error:
        if not is_refusal(error):
            raise
        return False


def _issued_secrets(session: NomadApi) -> Iterator[str]:
    """Yield the secret of each token that has our policy. This needs a management token."""
    for token in session.get("/v1/acl/tokens").value:
        if POLICY_NAME in (token.get("Policies") or ()):
            yield session.get(f"/v1/acl/token/{token['AccessorID']}").value["SecretID"]


def _apply_policy(session: NomadApi, rules: str, place: Place) -> None:
    """Write the policy unless it is current. Never replace a policy that an operator wrote."""
    policy = session.find(_POLICY_PATH) or {"Name": POLICY_NAME, "Description": _DESCRIPTION}
    present = _without_layout(policy.get("Rules") or "")
    usual = _without_layout(policy_text())
    with_logs = _without_layout(policy_text(ServeSettings(history=HistorySettings(logs=True))))
    wanted = _without_layout(rules)
    if present == wanted or (wanted == usual and present == with_logs):
        return
    # Every policy of ours includes the usual rules, which the manual also prints, so replacing those takes no right away.
    if policy.get("Description") != _DESCRIPTION and present != usual:
        show = command(place, "nomad acl policy info", POLICY_NAME)
        delete = command(place, "nomad acl policy delete", POLICY_NAME)
        raise ConfigureError(
            f"the cluster already has a different ACL policy named `{POLICY_NAME}`, which `{show}` prints. To replace"
            f" that policy, run `{delete}`, and then repeat this command; the policy's tokens have no rights in"
            " between. To keep that policy, leave out --create-token, and delete that option wherever your settings"
            " file records it"
        )
    kept = {name: policy[name] for name in ("Name", "Description", "JobACL") if name in policy}
    session.put(_POLICY_PATH, kept | {"Rules": rules})


def _without_layout(rules: str) -> list[str]:
    """Return the strings, words and signs of a policy, without its comments and spaces."""
    return [part for part in _POLICY_PART.findall(rules) if not part.startswith(("#", "//"))]


def _save(session: NomadApi, token: dict[str, Any], file: Path) -> None:
    try:
        write_files([File(file, token["SecretID"] + "\n", Way.CREATE, 0o600)])
    except NotWritten:
        with suppress(ApiFailure):
            session.delete(f"/v1/acl/token/{token['AccessorID']}")
        raise

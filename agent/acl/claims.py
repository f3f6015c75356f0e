"""Exchanges an external JWT for a token: verifies its claims and applies the binding rules. Raises ValueError."""

# ruff: noqa: PLC0415 - the libraries for JWTs would add 40 ms to each start of an agent

import contextlib
import json
import re
from collections.abc import Iterable, Mapping
from itertools import product
from typing import Any

from agent.config.units import parse_duration_nanoseconds
from agent.errors import RequestRefused
from agent.model.acl import CLIENT, MANAGEMENT, AuthConfig, AuthMethod, BindingRule, Link, Policy, Role, Token
from agent.shared.filters import Keeps, keeps
from agent.state.store import State

NAME_FORMAT = "${auth_method_type}-${auth_method_name}"
JWT_BYTES_MAX = 64 * 1024
_ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA")
_SKEW_SECONDS, _LEEWAY_SECONDS = 60.0, 150.0
"""Nomad's defaults for ClockSkewLeeway, and for how long a JWT without `exp` is valid."""


def check_config(method: AuthMethod) -> None:
    """Refuse a method with which nobody could log in."""
    config = method.config
    if sum(map(bool, (config.public_keys, config.jwks_url, config.discovery_url))) != 1:
        raise ValueError("set exactly one of JWTValidationPubKeys, JWKSURL and OIDCDiscoveryURL")
    if method.type == "OIDC" and not (config.discovery_url and config.oidc_client_id and config.redirect_uris):
        raise ValueError("OIDC needs OIDCDiscoveryURL, OIDCClientID and AllowedRedirectURIs")
    if config.oidc_client_assertion:
        raise ValueError("OIDCClientAssertion is not supported; use OIDCClientSecret or OIDCEnablePKCE")
    if wrong := sorted(set(config.signing_algs) - set(_ALGORITHMS)):
        raise ValueError(f'SigningAlgs has "{wrong[0]}"; use {", ".join(_ALGORITHMS)}')
    for each in (config.expiration_leeway, config.not_before_leeway, config.clock_skew_leeway):
        _seconds(each, 0.0)
    static_keys(config)


def static_keys(config: AuthConfig) -> list[Any]:
    """Return the keys that the configuration lists."""
    from cryptography import x509
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_pem_public_key

    try:
        return [
            x509.load_pem_x509_certificate(pem).public_key() if b"CERTIFICATE" in pem else load_pem_public_key(pem)
            for pem in map(str.encode, config.public_keys)
        ]
    except ValueError, UnsupportedAlgorithm:
        raise ValueError("JWTValidationPubKeys must be public keys or certificates in PEM") from None


def published_keys(jwks: dict[str, Any]) -> list[Any]:
    """Return the keys in a provider's JWKS."""
    import jwt

    try:
        return [each.key for each in jwt.PyJWKSet.from_dict(jwks).keys]
    except (jwt.PyJWTError, TypeError, AttributeError) as error:
        raise ValueError("the provider's JWKS has no usable key") from error


class UnknownKeyError(ValueError):
    """No key fits the signature; the provider may have a new one."""


def verify(text: str, keys: Iterable[Any], config: AuthConfig, now: float) -> dict[str, Any]:
    """Return the claims of the JWT *text*."""
    if len(text) > JWT_BYTES_MAX:
        raise ValueError(f"the JWT is longer than {JWT_BYTES_MAX} characters")
    claims = _signed(text.strip(), keys, config.signing_algs or ["RS256"])
    times = {name: claims[name] for name in ("exp", "nbf", "iat") if name in claims}
    if not times or not all(isinstance(each, int | float) and abs(each) < 1e12 for each in times.values()):
        raise ValueError("the JWT needs exp, nbf or iat as Unix seconds")
    skew = _seconds(config.clock_skew_leeway, _SKEW_SECONDS)
    begins = max(times.get("nbf", 0), times.get("iat", 0))
    begins = begins or times.get("exp", 0) - _seconds(config.not_before_leeway, _LEEWAY_SECONDS)
    if now - skew > times.get("exp", begins + _seconds(config.expiration_leeway, _LEEWAY_SECONDS)):
        raise ValueError("the JWT has expired")
    if now + skew < begins:
        raise ValueError("the JWT is not valid yet")
    if config.bound_issuer and claims.get("iss") not in config.bound_issuer:
        raise ValueError("the JWT's iss is not in BoundIssuer")
    if config.bound_audiences and not any(each in config.bound_audiences for each in listed(claims.get("aud"))):
        raise ValueError("the JWT's aud is not in BoundAudiences")
    return claims


def _signed(text: str, keys: Iterable[Any], algorithms: list[str]) -> dict[str, Any]:
    import jwt

    for key, algorithm in product(keys, algorithms):
        # TypeError: another kind of key
        with contextlib.suppress(jwt.PyJWTError, TypeError, ValueError, RecursionError):
            payload = jwt.api_jws.decode(text, jwt.Key.load(key, algorithm), [algorithm])
            if isinstance(claims := json.loads(payload), dict):
                return claims
    raise UnknownKeyError(f"no key of the auth method has signed the JWT with {' or '.join(algorithms)}")


def selector(rule: BindingRule) -> Keeps:
    """Return which logins *rule* applies to; raises RequestRefused."""
    return keeps(rule.selector) if rule.selector else lambda _: True


class _Mapped(dict[str, Any]):
    """Claims by their mapped names. A selector with any other name fails: `value.misspelt != x` would match everyone."""

    def get(self, key: str, _default: Any = None) -> Any:
        return self[key]


def token_for(claims: Mapping[str, Any], method: AuthMethod, state: State) -> Token:
    """Return the token that the binding rules give for *claims*, without its ids."""
    config = method.config
    values = _Mapped({name: _text(_claim(claims, path)) for path, name in config.claim_mappings.items()})
    lists = _Mapped({name: listed(_claim(claims, path)) for path, name in config.list_claim_mappings.items()})
    words = {f"value.{name}": value for name, value in values.items()}
    words |= {"auth_method_type": method.type, "auth_method_name": method.name}

    def interpolate(text: str) -> str:
        return re.sub(r"\$\{([^${}]*)\}", lambda found: words.get(found[1].strip(), found[0]), text)

    bound: dict[str, set[str]] = {"policy": set(), "role": set(), MANAGEMENT: set()}
    for rule in state.owned(BindingRule, method.name):
        with contextlib.suppress(KeyError, RequestRefused):
            if selector(rule)({"value": values, "list": lists}):
                bound[rule.bind_type].add(interpolate(rule.bind_name))
    policies = [name for name in sorted(bound["policy"]) if state.get(Policy, name)]
    roles = [Link(name=name) for name in sorted(bound["role"]) if state.owned(Role, name)]
    if not (policies or roles or bound[MANAGEMENT]):
        raise RequestRefused("no role or policy bindings matched", 400)
    rights: dict[str, Any] = (
        {"type": MANAGEMENT} if bound[MANAGEMENT] else {"type": CLIENT, "policies": policies or None, "roles": roles}
    )
    return Token(
        name=interpolate(method.token_name_format),
        is_global=method.is_global,
        expiration_ttl=method.max_token_ttl,
        **rights,
    )


def listed(value: Any) -> list[Any]:
    """Return a claim that may be one value or several."""
    return value if isinstance(value, list) else [] if value is None else [value]


def _claim(claims: Any, path: str) -> Any:
    """*path* is a name, or a JSON pointer."""
    steps = [each.replace("~1", "/").replace("~0", "~") for each in path.split("/")[1:]] if path[:1] == "/" else [path]
    for step in steps:
        if isinstance(claims, list):
            claims = {str(at): each for at, each in enumerate(claims)}
        claims = claims.get(step) if isinstance(claims, dict) else None
    return claims


def _text(value: Any) -> str:
    return value if isinstance(value, str) else "" if value is None else json.dumps(value)


def _seconds(duration: str | int, default: float) -> float:
    """As in Nomad, 0 selects the default, and a negative value means 0 seconds."""
    return max(0.0, parse_duration_nanoseconds(duration or 0) / 1e9 or default)

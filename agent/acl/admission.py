"""Checks and completes the policies, roles, tokens, auth methods and binding rules that operators post."""

import re
from dataclasses import dataclass
from datetime import datetime

from msgspec.structs import replace

from agent.acl import claims
from agent.acl.policy import read_policy
from agent.config.schema import AclSettings
from agent.config.units import format_duration, parse_duration_nanoseconds
from agent.errors import ConfigError, NotFound, RequestRefused
from agent.model.acl import (
    CLIENT,
    MANAGEMENT,
    AclRecord,
    AuthConfig,
    AuthMethod,
    BindingRule,
    Link,
    Policy,
    Role,
    Token,
    Workload,
)
from agent.model.ids import random_id
from agent.model.kinds import pack
from agent.shared.times import rfc3339_nanoseconds
from agent.state.store import State

RECORD_BYTES_MAX = 128 * 1024
REDACTED = "redacted"
"""Shown in place of a client secret. Posting it back leaves the secret unchanged."""

_NAME = re.compile(r"[a-zA-Z0-9-]{1,128}")


@dataclass(frozen=True, slots=True)
class Admission:
    """Validates ACL records against one region's state at one point in time."""

    state: State
    settings: AclSettings
    now_ns: int
    is_authoritative: bool

    def completed(self, record: AclRecord) -> AclRecord:
        """Return *record* as it is to be stored; raises RequestRefused."""
        try:
            _require(len(pack(record)[1]) <= RECORD_BYTES_MAX, f"it is larger than {RECORD_BYTES_MAX} bytes")
            match record:
                case Policy():
                    return _policy(record)
                case Role():
                    return self._role(record)
                case Token():
                    return self._token(record)
                case AuthMethod():
                    return self._auth_method(record)
                case _:
                    assert isinstance(record, BindingRule)
                    return self._binding_rule(record)
        except (ValueError, OverflowError, ConfigError) as error:
            raise RequestRefused(f"invalid {type(record).__name__}: {error}", 400) from error

    def _id(self, record: AclRecord) -> str:
        if record.key and self.state.get(type(record), record.key) is None:
            raise NotFound(f"there is no {type(record).__name__} with that id; leave out the id to create one")
        return record.key or random_id()

    def _role(self, role: Role) -> Role:
        _check_name(role.name)
        _require(role.policies, "it needs at least one policy")
        names = dict.fromkeys(link.name for link in role.policies)
        for name in names:
            _require(self.state.get(Policy, name), f'cannot find policy "{name}"; create it first')
        namesakes = [each for each in self.state.owned(Role, role.name) if each.id != role.id]
        _require(not namesakes, f'a role with the name "{role.name}" already exists')
        return replace(role, id=self._id(role), policies=[Link(name=name) for name in names])

    def _token(self, token: Token) -> Token:
        _one_of("Type", token.type, CLIENT, MANAGEMENT)
        has_rights = bool(token.policies or token.roles)
        _require(
            has_rights == (token.type == CLIENT), "a client token needs policies or roles; a management token has none"
        )
        roles = list(dict.fromkeys(map(self._link, token.roles or ()))) or None
        accessor = self._id(token)
        if (old := self.state.get(Token, accessor)) is not None:
            _require(token.is_global == old.is_global, "cannot toggle global mode; create a new token")
            same_ttl = _nanoseconds(token.expiration_ttl) in {0, _nanoseconds(old.expiration_ttl)}
            _require(same_ttl and token.expiration_time in {None, old.expiration_time}, "its expiry cannot change")
            return replace(old, name=token.name, type=token.type, policies=token.policies, roles=roles)
        ttl = life = _nanoseconds(token.expiration_ttl)
        if token.expiration_time and not token.expiration_time.startswith("0001-"):
            life = int(datetime.fromisoformat(token.expiration_time).timestamp() * 1e9) - self.now_ns or -1
        if life:
            self._check_life("its time to live", life)
        return replace(
            token, accessor_id=accessor, secret_id=random_id(), roles=roles, create_time=rfc3339_nanoseconds(self.now_ns),
            expiration_time=rfc3339_nanoseconds(self.now_ns + life) if life else None,
            expiration_ttl=format_duration(ttl / 1e9) if ttl else "",
        )  # fmt: skip

    def _link(self, link: Link) -> Link:
        role = self.state.get(Role, link.id) if link.id else next(iter(self.state.owned(Role, link.name)), None)
        if role is None:
            raise ValueError(f'cannot find role "{link.id or link.name}"; create it first')
        return Link(role.id, role.name)

    def _check_life(self, what: str, nanoseconds: int) -> None:
        least, most = self.settings.token_min_expiration_ttl_seconds, self.settings.token_max_expiration_ttl_seconds
        _require(
            least <= nanoseconds / 1e9 <= most,
            f"{what} is {nanoseconds / 1e9:.0f}s; the acl block allows {format_duration(least)} to {format_duration(most)}",
        )

    def _auth_method(self, method: AuthMethod) -> AuthMethod:
        _check_name(method.name)
        old = self.state.get(AuthMethod, method.name) or AuthMethod(token_name_format=claims.NAME_FORMAT)
        config = old.config if method.config == AuthConfig() else method.config
        if config.oidc_client_secret == REDACTED:
            config = replace(config, oidc_client_secret=old.config.oidc_client_secret)
        ttl = _nanoseconds(method.max_token_ttl) or _nanoseconds(old.max_token_ttl)
        self._check_life("MaxTokenTTL", ttl)
        method = replace(
            method, type=method.type.upper() or old.type, token_locality=method.token_locality or old.token_locality,
            token_name_format=method.token_name_format or old.token_name_format, config=config,
            max_token_ttl=format_duration(ttl / 1e9),
        )  # fmt: skip
        _one_of("Type", method.type, "JWT", "OIDC")
        _one_of("TokenLocality", method.token_locality, "local", "global")
        _require(self.is_authoritative or not method.is_global, "only the authoritative region creates global tokens")
        for other in self.state.all(AuthMethod) if method.default else ():
            _require(not other.default or other.name == method.name, f'"{other.name}" is already the default')
        claims.check_config(method)
        return method

    def _binding_rule(self, rule: BindingRule) -> BindingRule:
        _require(self.state.get(AuthMethod, rule.auth_method), f'cannot find auth method "{rule.auth_method}"')
        _one_of("BindType", rule.bind_type, "role", "policy", MANAGEMENT)
        _require(
            bool(rule.bind_name) != (rule.bind_type == MANAGEMENT),
            "a role or policy needs a BindName; management has none",
        )
        claims.selector(rule)
        return replace(rule, id=self._id(rule))


def _policy(policy: Policy) -> Policy:
    _check_name(policy.name)
    read_policy(policy.rules)
    tasks = policy.job_acl or Workload()
    given = [bool(each) for each in (tasks.namespace, tasks.job_id, tasks.group, tasks.task)]
    _require(given == sorted(given, reverse=True), "a task needs its group, a group its job, and a job its namespace")
    return policy


def _nanoseconds(duration: str | int) -> int:
    return parse_duration_nanoseconds(duration or 0)


def _check_name(name: str) -> None:
    _require(_NAME.fullmatch(name), f'the name "{name[:130]}" is not allowed: use up to 128 letters, digits and dashes')


def _one_of(name: str, value: str, *allowed: str) -> None:
    _require(value in allowed, f'{name} is "{value[:60]}"; it must be {" or ".join(allowed)}')


def _require(holds: object, problem: str) -> None:
    if not holds:
        raise ValueError(problem)

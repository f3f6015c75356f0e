"""The remote procedures of access control; as in `rpc.methods`."""

from typing import Any, NamedTuple

from agent.model.acl import AclRecord, AuthMethod, BindingRule, Policy, Role, Token
from agent.model.kinds import Packed
from agent.rpc.methods import Access, AllocSpecificRequest, Method, Request, Response
from agent.rpc.records import Asked, Found, Put


class Methods(NamedTuple):
    """The four procedures for one kind of record."""

    kind: type[AclRecord]
    noun: str
    listing: Method[Asked, Found[Any]]
    get: Method[Asked, Found[Any]]
    put: Method[Put[Any], Found[Any]]
    delete: Method[Asked, Response]


def _methods(kind: type[AclRecord], noun: str, plural: str, put: type[Put[Any]], found: type[Found[Any]]) -> Methods:
    return Methods(
        kind,
        noun,
        Method(f"ACL.List{plural}", Asked, found, Access.READ),
        Method(f"ACL.Get{kind.__name__}", Asked, found, Access.READ),
        Method(f"ACL.Upsert{plural}", put, found, Access.WRITE),
        Method(f"ACL.Delete{plural}", Asked, Response, Access.WRITE),
    )


class WhoResponse(Response, frozen=True, kw_only=True):
    """What the token of a request allows, and until when, in Unix seconds. A task has no `token`."""

    token: Token | None = None
    policies: list[Policy] = []
    management: bool = False
    expires: float = 0.0


class ReplicateRequest(Request, frozen=True, kw_only=True):
    """The hashes of what a region has, by table and key. The answer waits until something differs."""

    hashes: dict[str, dict[str, str | None]]


class ReplicateResponse(Response, frozen=True, kw_only=True):
    """The next changes that make a region equal to the authoritative one; `remove` has tables and keys."""

    put: list[Packed] = []
    remove: list[tuple[str, str]] = []


class LoginRequest(Request, frozen=True, kw_only=True):
    """A login with a JWT, or one of the two steps of OIDC."""

    auth_method_name: str = ""
    login_token: str = ""
    redirect_uri: str = ""
    client_nonce: str = ""
    state: str = ""
    code: str = ""


class AuthUrlResponse(Response, frozen=True, kw_only=True):
    """The provider's page for logging in."""

    url: str = ""


class SignRequest(AllocSpecificRequest, frozen=True, kw_only=True):
    """A client asks for the identity `name` of a task."""

    task: str
    name: str


class SignResponse(Response, frozen=True, kw_only=True):
    """A signed identity."""

    jwt: str = ""


class PublicKeysResponse(Response, frozen=True, kw_only=True):
    """The keys that verify identities, as JWKs, and the servers' `oidc_issuer`."""

    keys: list[dict[str, str]] = []
    issuer: str = ""


POLICIES = _methods(Policy, "ACL policy", "Policies", Put[Policy], Found[Policy])
ROLES = _methods(Role, "ACL role", "Roles", Put[Role], Found[Role])
TOKENS = _methods(Token, "ACL token", "Tokens", Put[Token], Found[Token])
AUTH_METHODS = _methods(AuthMethod, "ACL auth-method", "AuthMethods", Put[AuthMethod], Found[AuthMethod])
BINDING_RULES = _methods(BindingRule, "ACL binding rule", "BindingRules", Put[BindingRule], Found[BindingRule])
RECORDS = (POLICIES, ROLES, TOKENS, AUTH_METHODS, BINDING_RULES)

ROLE_BY_NAME = Method("ACL.GetRoleByName", Asked, Found[Role], Access.READ)
BOOTSTRAP = Method("ACL.Bootstrap", Asked, Found[Token], Access.WRITE)
WHO_AM_I = Method("ACL.WhoAmI", Request, WhoResponse, Access.READ)
REPLICATE = Method("ACL.Replicate", ReplicateRequest, ReplicateResponse, Access.READ)
LOGIN = Method("ACL.Login", LoginRequest, Found[Token], Access.WRITE)
OIDC_AUTH_URL = Method("ACL.OIDCAuthURL", LoginRequest, AuthUrlResponse, Access.LEADER_LOCAL)
OIDC_COMPLETE = Method("ACL.OIDCCompleteAuth", LoginRequest, Found[Token], Access.WRITE)
SIGN_IDENTITY = Method("Alloc.SignIdentities", SignRequest, SignResponse, Access.WRITE)
PUBLIC_KEYS = Method("Keyring.ListPublic", Request, PublicKeysResponse, Access.READ)

METHODS: dict[str, Method[Any, Any]] = {
    each.name: each for some in (list(globals().values()), *RECORDS) for each in some if isinstance(each, Method)
}

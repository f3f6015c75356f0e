"""Enforces the ACL rules for all RPCs. The server that answers a request checks it; a forwarding server does not."""

from functools import partial

from agent.acl.principal import Principal
from agent.acl.rules import RULES, Rule
from agent.endpoints.context import Context, Handler, Handlers
from agent.errors import PermissionDenied, RequestRefused
from agent.rpc.methods import Request, Response

_NOBODY = Principal()


def guarded(context: Context, handlers: Handlers) -> Handlers:
    """Wrap each of *handlers* in its ACL check."""
    lacking = [method.name for method in handlers if method not in RULES]
    assert not lacking, f"agent/acl/rules.py needs a rule for {', '.join(lacking)}"
    if not context.config.acl.enabled:
        return {method: _disabled if method.name.startswith("ACL.") else each for method, each in handlers.items()}
    return {method: partial(_checked, context, RULES[method], each) for method, each in handlers.items()}


async def _checked(context: Context, rule: Rule, handler: Handler, request: Request) -> Response:
    who = _admitted(context, rule, request)
    answer = await handler(request)
    if request.min_query_index:
        who = _admitted(context, rule, request)  # the token may have lost its rights during the wait
    shown: Response = answer if rule.shows is None or who.rights.management else rule.shows(who, request, answer)
    return shown


def _admitted(context: Context, rule: Rule, request: Request) -> Principal:
    who = _NOBODY if rule.ignores_token else context.who(request)
    if not rule.allows(who, request, context.state):
        raise PermissionDenied
    return who


async def _disabled(_request: Request) -> Response:
    raise RequestRefused("ACL support disabled", 400)

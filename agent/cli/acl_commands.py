"""`outrider acl`: bootstrap, policy, token, role, auth-method and binding-rule."""

import json
from collections.abc import Callable
from typing import Any

import click

from agent.cli.acl_records import AUTH_METHOD, BINDING_RULE, POLICY, ROLE, TOKEN, Kind
from agent.cli.session import AS_JSON, World, exit_on_error, show, text_of, uses_api
from agent.model.base import nomad_name
from telemetry.apis.nomad_api import NomadApi
from telemetry.apis.tokens import TokenError, token_in
from telemetry.cli.dashes import DashedGroup
from telemetry.shared.terminal import fail, say

Option = Callable[[Any], Any]

_NAME = click.option("--name", help="Its name.")
_DESCRIPTION = click.option("--description", help="What it is for.")
_POLICIES = click.option("--policy", "policies", multiple=True, metavar="NAME", help="A policy; repeatable.")


@click.group(cls=DashedGroup)
def acl() -> None:
    """Manage tokens, policies, roles and logins."""


@acl.command()
@click.argument("file", required=False)
@AS_JSON
@uses_api
def bootstrap(api: NomadApi, _world: World, *, file: str | None, as_json: bool) -> None:
    """Create the first management token. FILE, or - for standard input, has a UUID to use as its secret."""
    text = text_of(file).strip() if file else ""
    try:
        secret = text and token_in(text, "standard input" if file == "-" else str(file))
    except TokenError as error:
        fail(f"Error bootstrapping: {error}")
    with exit_on_error("Error bootstrapping"):
        found = api.put("/v1/acl/bootstrap", {"BootstrapSecret": secret}).value
    show(found, TOKEN.text, as_json=as_json)


policy = POLICY.group()
acl.add_command(policy)


@policy.command()
@click.argument("name")
@click.argument("file")
@_DESCRIPTION
@click.option("--job", help="Give the policy to the tasks of this job; needs -namespace.")
@click.option("--group", help="Only to this group of the job.")
@click.option("--task", help="Only to this task of the group.")
@uses_api
def apply(api: NomadApi, _world: World, *, name: str, file: str, description: str | None, **tasks: str | None) -> None:
    """Create or replace the policy NAME with the rules in FILE, or with - on standard input."""
    body: dict[str, Any] = {"Name": name, "Description": description, "Rules": text_of(file)}
    # Only the flag counts: NOMAD_NAMESPACE must not hand a policy to all tasks of a namespace.
    namespace = click.get_current_context().params["namespace"]
    if namespace or any(tasks.values()):
        body["JobACL"] = {"Namespace": namespace, "JobID": tasks["job"], "Group": tasks["group"], "Task": tasks["task"]}
    with exit_on_error("Error writing ACL policy"):
        api.put(POLICY.path(name), body)
    say(f'Successfully wrote "{name}" ACL policy!')


def _writable(kind: Kind, *options: Option, fields: Callable[..., dict[str, Any]] | None = None) -> click.Group:
    """Add a group with `create` and `update`. An option sets the field of its name, unless *fields* converts them."""

    def write(api: NomadApi, _world: World, *, as_json: bool, key: str = "", **given: Any) -> None:
        given = fields(api, key, **given) if fields else given
        kind.write(api, key, {nomad_name(name): value for name, value in given.items()}, as_json=as_json)

    group = kind.group()
    for verb, arguments in (("create", ()), ("update", (click.argument("key", metavar="ID"),))):
        command = uses_api(write)
        for option in reversed((*arguments, *options, AS_JSON)):
            command = option(command)
        group.command(verb, help=f"{verb.title()} one {kind.name}.")(command)
    acl.add_command(group)
    return group


def _token(_api: NomadApi, key: str, *, role_id: list[str], role_name: list[str], **given: Any) -> dict[str, Any]:
    roles = [*({"ID": each} for each in role_id), *({"Name": each} for each in role_name)]
    return given | {
        "roles": roles,
        "policies": [*given["policies"]],
        "type": given["type"] or (None if key else "client"),
    }


def _role(api: NomadApi, key: str, *, policies: list[str], no_merge: bool, **given: Any) -> dict[str, Any]:
    with exit_on_error("Error reading ACL role"):
        kept = api.get(ROLE.path(key)).value["Policies"] if key and not no_merge else []
    return given | {"policies": [*kept, *({"Name": name} for name in policies)]}


def _auth_method(_api: NomadApi, _key: str, *, config: str | None, **given: Any) -> dict[str, Any]:
    try:
        return given | {"config": config and json.loads(text_of(config[1:]) if config.startswith("@") else config)}
    except ValueError as error:
        fail(f"Error reading -config: {error}; give JSON, or @FILE")


token = _writable(
    TOKEN,
    _NAME,
    _POLICIES,
    click.option(
        "--type", type=click.Choice(["client", "management"]), help="A management token may do everything. [client]"
    ),
    click.option("--global", is_flag=True, default=None, help="Make it valid in all regions."),
    click.option("--role-id", multiple=True, metavar="ID", help="A role; repeatable."),
    click.option("--role-name", multiple=True, metavar="NAME", help="A role; repeatable."),
    click.option("--ttl", "expiration_ttl", metavar="DURATION", help="When it expires, such as 8h. [never]"),
    fields=_token,
)
_writable(
    ROLE,
    _NAME,
    _DESCRIPTION,
    _POLICIES,
    click.option("--no-merge", is_flag=True, help="Replace the role's policies instead of adding to them."),
    fields=_role,
)
_writable(
    AUTH_METHOD,
    _NAME,
    click.option("--type", help="JWT or OIDC."),
    click.option("--max-token-ttl", metavar="DURATION", help="When its tokens expire, such as 8h."),
    click.option("--token-locality", help="local or global."),
    click.option("--token-name-format", help="The name of its tokens, such as ${value.user}."),
    click.option("--default", is_flag=True, default=None, help="Use it for a login that names no method."),
    click.option("--config", metavar="JSON", help="Its configuration; @FILE reads it from a file."),
    fields=_auth_method,
)
_writable(
    BINDING_RULE,
    _DESCRIPTION,
    click.option("--auth-method", metavar="NAME", help="The auth method that it belongs to."),
    click.option("--selector", help="Which logins it applies to, such as 'ops in list.groups'. [all]"),
    click.option("--bind-type", help="role, policy or management."),
    click.option("--bind-name", help="The role or policy; may use claims, such as ${value.team}."),
)


@token.command("self")
@AS_JSON
@uses_api
def own(api: NomadApi, _world: World, *, as_json: bool) -> None:
    """Show the token in use."""
    with exit_on_error("Error fetching self token"):
        show(api.get("/v1/acl/token/self").value, TOKEN.text, as_json=as_json)

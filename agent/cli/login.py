"""`outrider login`: exchanges a JWT, or a login at an OIDC provider, for a token."""

import contextlib
import secrets
import threading
import webbrowser
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import click

from agent.cli.acl_records import TOKEN
from agent.cli.session import AS_JSON, World, exit_on_error, show, text_of, uses_api
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.terminal import fail, say

LOGIN_SECONDS = 600.0
CALLBACK = "/oidc/callback"


@click.command(cls=DashedCommand)
@click.option("--method", metavar="NAME", help="The auth method. [the default one]")
@click.option("--login-token", metavar="JWT", help="The JWT for a method of that type; @FILE reads it from a file.")
@click.option(
    "--oidc-callback-addr",
    default="localhost:4649",
    metavar="HOST:PORT",
    help="Where the browser returns to. [localhost:4649]",
)
@AS_JSON
@uses_api
def login(
    api: NomadApi, _world: World, *, method: str | None, login_token: str | None, oidc_callback_addr: str, as_json: bool
) -> None:
    """Get a token by logging in."""
    with exit_on_error("Error performing login"):
        methods = api.get("/v1/acl/auth-methods").value
        chosen = next((each for each in methods if (each["Name"] == method if method else each["Default"])), None)
        if chosen is None:
            fail(
                f"Name an auth method with -method; there are: {', '.join(each['Name'] for each in methods) or 'none'}"
            )
        if chosen["Type"] == "OIDC":
            token = _in_browser(api, chosen["Name"], oidc_callback_addr)
        elif login_token:
            jwt = text_of(login_token[1:]).strip() if login_token.startswith("@") else login_token
            token = api.put("/v1/acl/login", {"AuthMethodName": chosen["Name"], "LoginToken": jwt}).value
        else:
            fail(f"The auth method {chosen['Name']} needs a JWT: give it with -login-token")
    head = f"Successfully logged in via {chosen['Type']} and {chosen['Name']}"
    show(token, lambda _: f"{head}\n\n{TOKEN.text(token)}", as_json=as_json)


def _in_browser(api: NomadApi, method: str, address: str) -> Any:
    returned: dict[str, str] = {}
    done = threading.Event()

    class Callback(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\nYou can return to the terminal.\n")
            if (url := urlsplit(self.path)).path == CALLBACK:
                returned.update(parse_qsl(url.query))
                done.set()

    host, _, port = address.rpartition(":")
    try:
        server = ThreadingHTTPServer((host, int(port)), Callback)
    except (OSError, ValueError, OverflowError) as error:
        fail(f"Cannot listen on {address}: {error}; choose another -oidc-callback-addr")
    threading.Thread(target=server.serve_forever, name="oidc-callback", daemon=True).start()
    asked = {"AuthMethodName": method, "RedirectURI": f"http://{address}{CALLBACK}", "ClientNonce": secrets.token_hex()}
    with server, contextlib.ExitStack() as stack:
        stack.callback(server.shutdown)
        page = api.put("/v1/acl/oidc/auth-url", asked).value["AuthURL"]
        say(f"Log in at {page}", err=True)
        webbrowser.open(page)
        done.wait(LOGIN_SECONDS)
    if "code" not in returned:
        fail(f"Error performing login: {returned.get('error', 'the browser did not return within ten minutes')}")
    answer = {"Code": returned["code"], "State": returned.get("state"), "Iss": returned.get("iss")}
    return api.put("/v1/acl/oidc/complete-auth", asked | answer).value

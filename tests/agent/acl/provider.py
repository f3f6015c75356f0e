"""An OIDC provider on loopback at which Ada is always logged in. A real Nomad accepts it."""

import base64
import contextlib
import hashlib
import json
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlencode

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa

CLIENT, SECRET = "nomad", str(uuid.uuid4())


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        asked, url = dict(parse_qsl(query)), self.server.url
        if path == "/authorization":
            self.server.logins[code := str(uuid.uuid4())] = asked
            return self._send(302, {}, f"{asked['redirect_uri']}?{urlencode({'code': code, 'state': asked['state']})}")
        key = jwt.algorithms.RSAAlgorithm.to_jwk(self.server.key.public_key(), as_dict=True)
        about = {f"{name}_endpoint": f"{url}/{name}" for name in ("authorization", "token", "userinfo")}
        pages = {"/keys": {"keys": [key]}, "/userinfo": {"sub": "ada", "groups": ["ops"]}}
        return self._send(200, pages.get(path, about | {"issuer": url, "jwks_uri": f"{url}/keys"}))

    def do_POST(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        login = self.server.logins.pop(form.get("code"), {})
        challenge = base64.urlsafe_b64encode(hashlib.sha256(form.get("code_verifier", "").encode()).digest()).decode()
        basic = "Basic " + base64.b64encode(f"{CLIENT}:{SECRET}".encode()).decode()
        if (login.get("code_challenge"), self.headers["Authorization"]) != (challenge.rstrip("="), basic):
            return self._send(400, {"error": "invalid_grant"})
        return self._send(
            200, {"access_token": "a", "token_type": "Bearer", "id_token": self.server.signed(nonce=login["nonce"])}
        )

    def _send(self, status, body, location=""):
        self.wfile.write(
            f"HTTP/1.0 {status} -\r\nContent-Type: application/json\r\nLocation: {location}\r\n\r\n{json.dumps(body)}".encode()
        )


class Provider(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url, self.key, self.logins = (
            f"http://127.0.0.1:{self.server_port}",
            rsa.generate_private_key(65537, 2048),
            {},
        )

    def signed(self, **claims):
        """Return a JWT for Ada; *claims* replace the usual ones."""
        now = int(time.time())
        return jwt.encode(
            {"iss": self.url, "aud": CLIENT, "sub": "ada", "iat": now, "exp": now + 60} | claims,
            jwt.Key.load(self.key, "RS256"),
            "RS256",
        )

    def method(self, kind, callback="http://127.0.0.1/oidc/callback"):
        """Return the auth method of the type and name *kind*."""
        config = {
            "BoundAudiences": [CLIENT],
            "ClaimMappings": {"sub": "user"},
            "ListClaimMappings": {"groups": "groups"},
        }
        if kind == "JWT":
            config |= {"JWKSURL": f"{self.url}/keys", "BoundIssuer": [self.url]}
        else:
            config |= {"OIDCDiscoveryURL": self.url, "OIDCClientID": CLIENT, "OIDCClientSecret": SECRET}
            config |= {"OIDCEnablePKCE": True, "AllowedRedirectURIs": [callback]}
        return {
            "Name": kind,
            "Type": kind,
            "TokenLocality": "local",
            "MaxTokenTTL": "1h",
            "TokenNameFormat": "${value.user}",
            "Config": config,
        }


@contextlib.contextmanager
def provider():
    """Yield a running provider."""
    with Provider() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()

"""Workload identities: JWTs that the servers sign for tasks. Source: the claims of Nomad 1.11.3."""

# ruff: noqa: PLC0415 - the libraries for JWTs would add 40 ms to each start of an agent

import functools
import re
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from agent.model.acl import Workload
from agent.model.alloc import Allocation
from agent.model.blocks import DEFAULT_IDENTITY, Identity, Vault
from agent.model.job import SECOND_NS, Job
from agent.model.node import Node
from agent.model.records import RootKey
from agent.state.store import State

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

AUDIENCE = "nomadproject.io"
ALGORITHM = "RS256"
_REFERENCE = re.compile(r"\$\{([a-z_.]+)\}")


def new_signing_key() -> bytes:
    """Return a private key; takes a tenth of a second."""
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.asymmetric import rsa

    key = rsa.generate_private_key(65537, 2048)
    return key.private_bytes(
        serialization.Encoding.DER, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def workload_of(alloc: Allocation, task: str) -> Workload:
    """Return a task's workload identity. A dispatched or periodic job counts as its parent."""
    return Workload(alloc.namespace, (alloc.job and alloc.job.started_by) or alloc.job_id, alloc.task_group, task)


def claims_of(alloc: Allocation, task: str, identity: Identity, region: str, now: int) -> dict[str, Any]:
    """Return the JWT claims for one *identity* of a task; *now* is Unix seconds."""
    who = workload_of(alloc, task)
    audience = identity.audience or [AUDIENCE] * (identity.name == DEFAULT_IDENTITY)
    return {
        "sub": f"{region}:{who.namespace}:{who.job_id}:{who.group}:{task}:{identity.name}", "iat": now, "nbf": now,
        "nomad_allocation_id": alloc.id, "nomad_namespace": who.namespace, "nomad_job_id": who.job_id, "nomad_task": task,
        **({"aud": audience if len(audience) > 1 else audience[0]} if audience else {}),
        **({"exp": now + identity.ttl // SECOND_NS} if identity.ttl else {}),
    }  # fmt: skip


def vault_claims(
    alloc: Allocation, task: str, vault: Vault, node: Node | None, extra: Mapping[str, str]
) -> dict[str, Any]:
    """Return the additional claims of a Vault identity; *extra* are the servers' `extra_claims`."""
    who, job, node = workload_of(alloc, task), alloc.job or Job(), node or Node(id=alloc.node_id, name="")
    words = {
        "job.region": job.region, "job.namespace": who.namespace, "job.id": who.job_id, "job.node_pool": job.node_pool,
        "group.name": who.group, "alloc.id": alloc.id, "task.name": task, "node.id": node.id,
        "node.datacenter": node.datacenter, "node.pool": node.node_pool, "node.class": node.node_class,
        "vault.cluster": vault.cluster, "vault.namespace": vault.namespace, "vault.role": vault.role,
    }  # fmt: skip
    filled = {name: _REFERENCE.sub(lambda found: words.get(found[1], found[0]), text) for name, text in extra.items()}
    claims = {"vault_role": vault.role, "vault_namespace": vault.namespace, "extra_claims": filled}
    return {name: value for name, value in claims.items() if value}


def sign(claims: dict[str, Any], key: RootKey) -> str:
    """Return *claims* as a JWT."""
    import jwt

    return jwt.encode(claims, jwt.Key.load(_private(key.signing_key), ALGORITHM), ALGORITHM, {"kid": key.key_id})


def verified(text: str, state: State) -> dict[str, Any] | None:
    """Return the claims of a JWT that this region signed for its own API, or None. The caller checks `exp`."""
    import jwt

    try:
        key = state.get(RootKey, jwt.get_unverified_header(text).get("kid", ""))
        if key is None or not key.signing_key:
            return None
        public = jwt.Key.load(_private(key.signing_key).public_key(), ALGORITHM)
        return jwt.decode(
            text,
            public,
            [ALGORITHM],
            {"verify_exp": False, "verify_nbf": False, "verify_iat": False},
            audience=AUDIENCE,
        )
    except jwt.PyJWTError, RecursionError:
        return None


def public_key(key: RootKey) -> dict[str, str]:
    """Return the public part of *key*, as a JWK."""
    from jwt.algorithms import RSAAlgorithm

    numbers = RSAAlgorithm.to_jwk(_private(key.signing_key).public_key(), as_dict=True)
    return {"use": "sig", "kty": "RSA", "kid": key.key_id, "alg": ALGORITHM, "n": numbers["n"], "e": numbers["e"]}


@functools.lru_cache(maxsize=64)
def _private(der: bytes) -> RSAPrivateKey:
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.asymmetric import rsa

    # A server made the key. Validating it again would hold up the event loop for 50 ms.
    key = serialization.load_der_private_key(der, None, unsafe_skip_rsa_key_validation=True)
    assert isinstance(key, rsa.RSAPrivateKey)
    return key

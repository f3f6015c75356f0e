"""Mutual TLS between the two Alertmanagers.

Both present the same self-signed certificate, and trust no other. It names no address, so a copy can move. It does not
expire, because the Alertmanagers would then stop sharing silences without an error.
"""

from datetime import UTC, datetime

from alert_rules.output.yaml_files import to_yaml

_NAME = "outrider-gossip"


def new_certificate() -> str:
    """Return a new certificate and its key, as one PEM text."""
    # Import late: the job's first task loads this module, and has little memory.
    from cryptography import x509  # noqa: PLC0415
    from cryptography.hazmat.primitives import hashes, serialization  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import ec  # noqa: PLC0415

    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string(f"CN={_NAME}")
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(datetime(2000, 1, 1, tzinfo=UTC))
        .not_valid_after(datetime(9999, 12, 31, tzinfo=UTC))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(_NAME)]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    secret = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return (certificate.public_bytes(pem) + secret).decode()


def tls_file(path: str) -> str:
    """Return the file for --cluster.tls-config. *path* holds the certificate and its key."""
    own = {"cert_file": path, "key_file": path}
    return to_yaml(
        {
            "tls_server_config": own | {"client_ca_file": path, "client_auth_type": "RequireAndVerifyClientCert"},
            "tls_client_config": own | {"ca_file": path, "server_name": _NAME},
        }
    )

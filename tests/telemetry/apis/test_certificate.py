"""The certificate that a TLS port shows: its end, and that of the authority that signed it."""

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from telemetry.apis.certificate import CertificateError, authority_of, parse, shown_by
from telemetry.apis.nomad_api import ApiSettings
from tests.certificates import Authority, plain_context
from tests.compose.check.fakes import serving


def read(path):
    """Return a certificate as cryptography reads it."""
    return x509.load_pem_x509_certificate(path.read_bytes())


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path)


@pytest.mark.parametrize("kind", ["valid", "expired"])
def test_the_end_of_a_shown_certificate_is_read(authority, kind):
    """Also of one that has expired, which no verified connection would show."""
    files = authority.certificate("server") if kind == "valid" else authority.expired("server")

    with serving({}, plain_context(files, server_side=True)) as url:
        found = shown_by(ApiSettings(address=url, timeout_seconds=5))

    assert read(files.certificate).not_valid_after_utc.timestamp() == found.expires_at


def test_the_authority_is_the_one_that_signed(authority, tmp_path):
    """
    Of a file with another certificate in front, and in a folder whatever the names of the files are, the right one is found;
    without it there is none.
    """
    files = authority.certificate("server")
    certificate = parse(read(files.certificate).public_bytes(Encoding.DER))
    both = tmp_path / "both.pem"
    both.write_bytes(files.certificate.read_bytes() + authority.file.read_bytes())

    found = [
        authority_of(certificate, each) for each in (ApiSettings(ca_cert=str(both)), ApiSettings(ca_path=str(tmp_path)))
    ]

    assert [read(authority.file).not_valid_after_utc.timestamp()] * 2 == [each.expires_at for each in found]
    assert authority_of(certificate, ApiSettings(ca_cert=str(files.certificate))) is None


def test_a_port_without_tls_shows_no_certificate():
    """The error names the address."""
    with serving({}) as url, pytest.raises(CertificateError, match=r"127\.0\.0\.1"):
        shown_by(ApiSettings(address=url, timeout_seconds=1))


def test_what_is_cut_off_is_no_certificate(authority):
    """Each beginning of a certificate is refused, as is nothing at all."""
    whole = read(authority.file).public_bytes(Encoding.DER)

    for length in range(len(whole)):
        with pytest.raises(CertificateError):
            parse(whole[:length])


def test_years_after_2049_are_read():
    """They are written with four digits."""
    # SEQUENCE of serial, algorithm, issuer, validity and subject, without a version; lengths are one byte each.
    validity = b"\x30\x20" + b"\x17\x0d261223000000Z" + b"\x18\x0f20600101000000Z"
    fields = b"\x02\x01\x01" + b"\x30\x00" + b"\x30\x00" + validity + b"\x30\x00"
    body = b"\x30" + bytes([len(fields)]) + fields

    found = parse(b"\x30" + bytes([len(body)]) + body)

    assert 2_840_140_800.0 == found.expires_at

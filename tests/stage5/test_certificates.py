"""The server's own CA, and the certificates that it issues."""

import shutil
import socket
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.x509.verification import PolicyBuilder, Store

from common.domain.errors import BadSetting
from stage5_ops.hosting.server.certificates import CA_LIFETIME, CertificateAuthority, machine_names

pytestmark = pytest.mark.needs("openssl")


@pytest.fixture
def ca(tmp_path: Path) -> CertificateAuthority:
    return CertificateAuthority.open(tmp_path / "ca")


def openssl(*words: str | Path) -> str:
    return subprocess.run(["openssl", *words], capture_output=True, text=True, check=False).stdout


def accepted(ca: CertificateAuthority, file: Path, *name: str) -> bool:
    """Verify with the flag that Python 3.13 sets."""
    return "OK" in openssl("verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", ca.path, *name, file)


def test_the_certificate_passes_strict_checks_for_its_names_only(ca: CertificateAuthority, tmp_path: Path) -> None:
    ca.issue(
        file := tmp_path / "server.pem", [*machine_names(), "0.0.0.0", "DTS.example.", "bücher.example", "[fd00::7]"]
    )
    for name in ("localhost", socket.gethostname(), "dts.example", "xn--bcher-kva.example"):
        assert accepted(ca, file, "-verify_hostname", name), name
    for address in ("127.0.0.1", "::1", "fd00::7"):
        assert accepted(ca, file, "-verify_ip", address), address
    assert not accepted(ca, file, "-verify_hostname", "other.example")
    assert not accepted(ca, file, "-verify_ip", "0.0.0.0")
    # This verifier applies the rules of the CA/Browser Forum.
    verifier = PolicyBuilder().store(Store([ca.certificate])).build_server_verifier(x509.DNSName("dts.example"))
    assert verifier.verify(x509.load_pem_x509_certificate(file.read_bytes()), [])[-1] == ca.certificate


def test_keys_are_private_and_nothing_else_is_left(ca: CertificateAuthority, tmp_path: Path) -> None:
    ca.issue(tmp_path / "server.pem", ["localhost"])
    modes = {path.name: path.stat().st_mode & 0o777 for path in tmp_path.rglob("*")}
    assert modes == {"ca": 0o700, "ca.key": 0o600, "ca.pem": 0o600, "server.pem": 0o600}


def test_the_fingerprint_is_that_of_openssl_and_stays(ca: CertificateAuthority) -> None:
    printed = openssl("x509", "-in", ca.path, "-noout", "-fingerprint", "-sha256").partition("=")[2]
    assert ca.fingerprint == f"sha256:{printed.strip().replace(':', '').lower()}"
    assert CertificateAuthority.open(ca.path.parent).fingerprint == ca.fingerprint


def test_it_is_renewed_only_before_its_end_and_when_names_change(ca: CertificateAuthority, tmp_path: Path) -> None:
    file, now = tmp_path / "server.pem", datetime.now(UTC)
    assert ca.issue(file, ["a", "b"])
    assert not ca.issue(file, ["b", "A"], now + timedelta(days=330))
    assert ca.issue(file, ["a", "b"], now + timedelta(days=340))
    assert ca.issue(file, ["a", "b"]), "the clock was set back"
    assert ca.issue(file, ["a", "c"])
    assert accepted(ca, file, "-verify_hostname", "c")


def test_a_damaged_certificate_or_that_of_another_ca_is_replaced(ca: CertificateAuthority, tmp_path: Path) -> None:
    CertificateAuthority.open(tmp_path / "other").issue(file := tmp_path / "server.pem", ["a"])
    assert ca.issue(file, ["a"])
    file.write_bytes(file.read_bytes()[:500])
    assert ca.issue(file, ["a"])
    assert accepted(ca, file)


def test_a_further_server_issues_its_own_certificate(ca: CertificateAuthority, tmp_path: Path) -> None:
    copy = CertificateAuthority.open(shutil.copytree(ca.path.parent, tmp_path / "second" / "ca"))
    copy.issue(file := tmp_path / "second" / "server.pem", ["second.example"])
    assert accepted(ca, file, "-verify_hostname", "second.example")


@pytest.mark.parametrize(
    ("key", "message"), [(None, "can't read .*ca.key"), ("cut off", "is damaged"), ("other", "is not the key")]
)
def test_a_damaged_ca_is_never_replaced(
    ca: CertificateAuthority, tmp_path: Path, key: str | None, message: str
) -> None:
    before, file = ca.path.read_bytes(), ca.path.with_name("ca.key")
    file.unlink()
    if key:
        other = CertificateAuthority.open(tmp_path / "other").path.with_name("ca.key").read_bytes()
        file.write_bytes(other if key == "other" else other[:60])
    with pytest.raises(BadSetting, match=f"{message}.*Copy the file from another server"):
        CertificateAuthority.open(ca.path.parent)
    assert ca.path.read_bytes() == before


def test_no_certificate_outlasts_the_ca(ca: CertificateAuthority, tmp_path: Path) -> None:
    file, end = tmp_path / "server.pem", datetime.now(UTC) + CA_LIFETIME
    assert [ca.issue(file, ["a"], end - timedelta(days=days)) for days in (9, 8)] == [True, False]
    with pytest.raises(BadSetting, match=r"is valid only from .* get a new CA"):
        ca.issue(file, ["a"], end + timedelta(days=1))


@pytest.mark.parametrize("name", ["", "dts.example:8443", "https://dts.example", "a b", "a..b"])
def test_an_invalid_name_is_refused(ca: CertificateAuthority, tmp_path: Path, name: str) -> None:
    with pytest.raises(BadSetting, match="is not a host name or an IP address"):
        ca.issue(tmp_path / "server.pem", [name])

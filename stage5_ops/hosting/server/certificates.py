"""The server's own certificate authority (CA), and the certificates that it issues for HTTPS.

Clients trust the CA, so a server's certificate can change without them. Servers with a copy of the CA's folder each
issue their own certificate.
"""

import contextlib
import ipaddress
import re
import secrets
import socket
import tempfile
import threading
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cache
from pathlib import Path

import psutil
from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from common.domain.errors import BadSetting
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.base.files import sync, write_private

CA_CERTIFICATE, CA_KEY = "ca.pem", "ca.key"
CA_LIFETIME = timedelta(days=20 * 365)
LIFETIME = timedelta(days=365)
"""Apple's systems refuse server certificates that are valid for much longer."""
RENEW_BEFORE = timedelta(days=30)
BACKDATE = timedelta(days=1)
"""Certificates are valid this long before they were issued, for clients whose clock is behind."""
LOOKUP_WITHIN = 0.5
"""How many seconds to wait for this machine's full name, which may come from DNS."""
HOST_NAME = re.compile(r"(?=.{1,253}$)(\*\.)?[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*")
UNREADABLE = (ValueError, TypeError, UnsupportedAlgorithm)
_WRITE_ADVICE = "check the free space, and who owns the directory"


@dataclass(frozen=True)
class CertificateAuthority:
    """A CA in a folder. All methods raise BadSetting. `now` is the current time unless it is given."""

    path: Path
    """The file with its certificate, which clients trust."""
    certificate: x509.Certificate
    _key: ec.EllipticCurvePrivateKey = field(repr=False)

    @classmethod
    def open(cls, folder: Path, now: datetime | None = None) -> CertificateAuthority:
        """Read the CA, or create one if the folder is missing or empty. A damaged CA is never replaced."""
        advice = f"Copy the file from another server, or {_new_ca_advice(folder)}"
        try:
            if not folder.exists() or not any(folder.iterdir()):
                _create(folder, now or datetime.now(UTC))
        except OSError as error:
            raise BadSetting(f"can't create a CA in {folder}: {error.strerror}; {_WRITE_ADVICE}") from error
        try:
            certificate = x509.load_pem_x509_certificate((folder / CA_CERTIFICATE).read_bytes())
            key = load_pem_private_key((folder / CA_KEY).read_bytes(), None)
        except OSError as error:
            raise BadSetting(f"can't read {error.filename} of the CA: {error.strerror}. {advice}") from error
        except UNREADABLE as error:
            raise BadSetting(f"{CA_CERTIFICATE} or {CA_KEY} in {folder} is damaged. {advice}") from error
        if not isinstance(key, ec.EllipticCurvePrivateKey) or key.public_key() != certificate.public_key():
            raise BadSetting(f"{CA_KEY} in {folder} is not the key that dts made for {CA_CERTIFICATE}. {advice}")
        return cls(folder / CA_CERTIFICATE, certificate, key)

    @property
    def fingerprint(self) -> str:
        """The SHA-256 hash of its certificate, as `dts login --fingerprint` takes it."""
        return f"sha256:{self.certificate.fingerprint(hashes.SHA256()).hex()}"

    def issue(self, file: Path, names: Iterable[str], now: datetime | None = None, *, client: bool = False) -> bool:
        """Make sure that `file` has a key and a certificate for these names and addresses. Returns whether it changed.

        Call it regularly: it renews the certificate RENEW_BEFORE its end. Key and certificate share one file, so that
        they change in one step. The CA's certificate follows, because `dts login` reads it from the handshake.
        With `client`, it is also valid for the calling side of a connection.
        """
        now = now or datetime.now(UTC)
        begins, ends = self.certificate.not_valid_before_utc, self.certificate.not_valid_after_utc
        if not begins <= now < ends:
            raise BadSetting(
                f"the CA in {self.path.parent} is valid only from {begins:%Y-%m-%d} to {ends:%Y-%m-%d}. Correct this "
                f"machine's clock, or {_new_ca_advice(self.path.parent)}"
            )
        wanted = list(dict.fromkeys(_subject_name(name) for name in names if name not in ("0.0.0.0", "::")))  # noqa: S104
        if self._is_current(file, wanted, now):
            return False
        key = ec.generate_private_key(ec.SECP256R1())
        usages = [ExtendedKeyUsageOID.SERVER_AUTH, *([ExtendedKeyUsageOID.CLIENT_AUTH] if client else [])]
        certificate = (
            _builder(_name("dts server"), key, now, min(now + LIFETIME, ends), ca=False)
            .issuer_name(self.certificate.subject)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
            .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
            .add_extension(x509.SubjectAlternativeName(wanted), critical=False)
            .sign(self._key, hashes.SHA256())
        )
        chain = certificate.public_bytes(Encoding.PEM) + self.certificate.public_bytes(Encoding.PEM)
        try:
            write_private(file, _pem(key) + chain)
        except OSError as error:
            raise BadSetting(f"can't write the certificate {file}: {error.strerror}; {_WRITE_ADVICE}") from error
        return True

    def _is_current(self, file: Path, names: list[x509.GeneralName], now: datetime) -> bool:
        try:
            content = file.read_bytes()
            certificate, issuer = x509.load_pem_x509_certificates(content)
            certificate.verify_directly_issued_by(self.certificate)
            key = load_pem_private_key(content, None)
            has = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        except (OSError, InvalidSignature, x509.ExtensionNotFound, *UNREADABLE):
            return False
        needed_until = min(now + RENEW_BEFORE, self.certificate.not_valid_after_utc)
        return (
            issuer == self.certificate
            and key.public_key() == certificate.public_key()
            and set(has) == set(names)
            and certificate.not_valid_before_utc <= now
            and certificate.not_valid_after_utc >= needed_until
        )


def machine_names() -> list[str]:
    """Return the names and addresses by which this machine can be reached."""
    host = socket.gethostname()
    names = [name.lower() for name in (host, host.partition(".")[0], _full_name(host))]
    addresses = [
        address.address
        for interface in psutil.net_if_addrs().values()
        for address in interface
        if address.family in (socket.AF_INET, socket.AF_INET6)
        and not ipaddress.ip_address(address.address).is_link_local
    ]
    return list(dict.fromkeys([*filter(HOST_NAME.fullmatch, names), *addresses, "localhost", "127.0.0.1", "::1"]))


def _new_ca_advice(folder: Path) -> str:
    return (
        f"get a new CA: stop all servers, delete only {CA_CERTIFICATE} and {CA_KEY} in {folder}, run `dts server keys "
        f"reset{DataDirectory(folder.parent).option}`, and start this server first. Then clients must run `dts login` "
        "again, and agents must join again (`dts agent token`)"
    )


@cache
def _full_name(host: str) -> str:
    found: list[str] = []
    lookup = threading.Thread(target=lambda: found.append(socket.getfqdn(host)), name="host-name", daemon=True)
    lookup.start()
    lookup.join(LOOKUP_WITHIN)
    return found[0] if found else host


def _subject_name(name: str) -> x509.GeneralName:
    with contextlib.suppress(ValueError):
        return x509.IPAddress(ipaddress.ip_address(name.strip("[]").partition("%")[0]))
    with contextlib.suppress(UnicodeError):
        if HOST_NAME.fullmatch(host := name.removesuffix(".").encode("idna").decode().lower()):
            return x509.DNSName(host)
    raise BadSetting(f"{name!r} is not a host name or an IP address; write it like dts.example.com, without a port")


def _create(folder: Path, now: datetime) -> None:
    """Create both files in another folder and rename that, so that a crash never leaves half a CA."""
    key = ec.generate_private_key(ec.SECP256R1())
    # Browsers look up a CA by its name, so each one needs its own.
    name = _name(f"dts CA {secrets.token_hex(4)}")
    certificate = _builder(name, key, now, now + CA_LIFETIME, ca=True).issuer_name(name).sign(key, hashes.SHA256())
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder.parent, prefix=f".{folder.name}-") as temporary:
        write_private(Path(temporary, CA_KEY), _pem(key))
        write_private(Path(temporary, CA_CERTIFICATE), certificate.public_bytes(Encoding.PEM))
        Path(temporary).rename(folder)
    sync(folder.parent)


def _builder(
    subject: x509.Name, key: ec.EllipticCurvePrivateKey, now: datetime, until: datetime, *, ca: bool
) -> x509.CertificateBuilder:
    """Begin a certificate, with the extensions that strict clients like Python 3.13 require."""
    usage = x509.KeyUsage(
        digital_signature=not ca,
        key_cert_sign=ca,
        crl_sign=ca,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - BACKDATE)
        .not_valid_after(until)
        .add_extension(x509.BasicConstraints(ca=ca, path_length=0 if ca else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())

"""ServerCertificate: the certificate and key of the API. They are checked, and read again when they change."""

import logging
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path

from common.domain.errors import BadSetting
from common.settings import Settings
from common.tls import Tls

log = logging.getLogger("dts.api")

WARN_BEFORE = timedelta(days=7)


class ServerCertificate:
    """Loads the certificate and its key, which may be in the same file. Any thread may read `context`.

    Raises BadSetting if the files can't be read, don't belong together, or are not valid now. The error's text begins
    with the name in `setting`.
    """

    def __init__(self, certificate: Path, key: Path, setting: str = "DTS_API_CERTIFICATE") -> None:
        self._certificate = certificate
        self._key = key
        self._setting = setting
        self._logged: set[str] = set()
        self._content = self._read()
        self.context, self._expires = self._load(*self._content)

    @classmethod
    def of(cls, settings: Settings) -> ServerCertificate | None:
        """Return the certificate in the settings, or None if the API speaks plain HTTP."""
        if settings.api_certificate and settings.api_key:
            return cls(settings.api_certificate, settings.api_key)
        # With only one of the two settings, raise instead of silently serving plain HTTP.
        settings.tls("api").check_pair()
        return None

    def reload(self) -> None:
        """If the files have changed, use them for new connections. If they are invalid, keep the old certificate."""
        try:
            content = self._read()
            if content != self._content:
                self.context, self._expires = self._load(*content)
                self._content = content
                self._logged.clear()
                log.info(
                    "using the new certificate in %s, valid until %s", self._certificate, _format_time(self._expires)
                )
        except BadSetting as error:
            self._warn_once(f"keeping the previous certificate: {error}")
        self._warn_if_expiring()

    def _warn_if_expiring(self) -> None:
        time_left = self._expires - datetime.now(UTC)
        if time_left < WARN_BEFORE:
            verb = "expires" if time_left > timedelta() else "expired"
            self._warn_once(
                f"the certificate in use {verb} on {_format_time(self._expires)}; renew {self._certificate}"
            )

    def _warn_once(self, text: str) -> None:
        if text not in self._logged:
            self._logged.add(text)
            log.warning("%s", text)

    def _read(self) -> tuple[bytes, bytes]:
        try:
            return self._certificate.read_bytes(), self._key.read_bytes()
        except OSError as error:
            advice = "check the path, and that the user who runs dts may read it"
            raise self._error(f"can't read {error.filename}: {error.strerror}; {advice}") from error

    def _load(self, chain: bytes, key: bytes) -> tuple[ssl.SSLContext, datetime]:
        """Check a certificate chain and its key, both in PEM format. Returns the TLS context and the expiry time."""
        # Imported here, so that an API without HTTPS doesn't spend memory on this library.
        from cryptography import x509
        from cryptography.exceptions import UnsupportedAlgorithm
        from cryptography.hazmat.primitives.serialization import load_pem_private_key

        try:
            server_certificate = x509.load_pem_x509_certificates(chain)[0]
        except ValueError as error:
            advice = "use the file with the line BEGIN CERTIFICATE"
            raise self._error(f"{self._certificate} has no complete certificate in PEM format; {advice}") from error
        try:
            public_key = load_pem_private_key(key, None).public_key()
        except TypeError as error:
            advice = f"write a copy without one: openssl pkey -in {self._key} -out NEW"
            raise self._error(f"the key in {self._key} has a password; {advice}") from error
        except (ValueError, UnsupportedAlgorithm) as error:
            advice = "use the file with the line BEGIN PRIVATE KEY"
            raise self._error(f"{self._key} has no complete key in PEM format; {advice}") from error
        if public_key != server_certificate.public_key():
            advice = "use the key that it was issued for; in a chain, the server's certificate comes first"
            raise self._error(f"the key in {self._key} doesn't match the certificate in {self._certificate}; {advice}")
        begins = server_certificate.not_valid_before_utc
        expires = server_certificate.not_valid_after_utc
        self._check_dates(begins, expires)
        return Tls("api", None, self._certificate, self._key).server(), expires

    def _check_dates(self, begins: datetime, expires: datetime) -> None:
        now = datetime.now(UTC)
        if now < begins:
            why = f"is not valid before {_format_time(begins)}"
        elif now >= expires:
            why = f"expired on {_format_time(expires)}"
        else:
            return
        raise self._error(f"the certificate in {self._certificate} {why}; renew it, or correct this machine's clock")

    def _error(self, text: str) -> BadSetting:
        return BadSetting(f"{self._setting}: {text}")


def _format_time(moment: datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M} UTC"

"""TLS contexts from the settings: the trusted CAs, and the own certificate.

DTS_<NAME>_CA, DTS_<NAME>_CERTIFICATE and DTS_<NAME>_KEY are paths of PEM files. The server's certificate
and host name are always verified.
"""

import ssl
from dataclasses import dataclass
from pathlib import Path

from common.domain.errors import BadSetting
from dts_client.tls import default_context


def context_without_cas() -> ssl.SSLContext:
    """Return a context for clients that trusts only the CAs that the caller loads. They need not be roots. Internal."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


@dataclass(frozen=True, slots=True)
class Tls:
    """The TLS files for one kind of connection. `name` is part of the names of its settings."""

    name: str
    ca: Path | None = None
    certificate: Path | None = None
    key: Path | None = None

    def __bool__(self) -> bool:
        return bool(self.ca or self.certificate or self.key)

    def check(self) -> None:
        """Raise BadSetting, with the setting's name, if a file is missing or invalid."""
        self.check_pair()
        if self:
            self.client()

    def client(self) -> ssl.SSLContext:
        """Return the context for clients. It trusts only the CA file, or else this machine's CAs. Raises BadSetting."""
        context = context_without_cas() if self.ca else default_context()
        self._trust(context)
        self._prove(context)
        return context

    def server(self) -> ssl.SSLContext:
        """Return the context for servers. With a CA file, clients need a certificate too. Raises BadSetting."""
        if not self.certificate:
            raise BadSetting(
                f"{self._of('CA')}: a server with TLS also needs {self._of('CERTIFICATE')} and {self._of('KEY')}"
            )
        context = default_context(ssl.Purpose.CLIENT_AUTH)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        self._trust(context)
        self._prove(context)
        if self.ca:
            context.verify_mode = ssl.CERT_REQUIRED
        return context

    def check_pair(self) -> None:
        """Raise BadSetting if only one of certificate and key is set."""
        if bool(self.certificate) != bool(self.key):
            there, missing = ("CERTIFICATE", "KEY") if self.certificate else ("KEY", "CERTIFICATE")
            raise BadSetting(f"{self._of(there)}: requires {self._of(missing)}, which is not set; set both, or neither")

    def _trust(self, context: ssl.SSLContext) -> None:
        if not self.ca:
            return
        try:
            context.load_verify_locations(self.ca)
        except ssl.SSLError as error:
            raise BadSetting(f"{self._of('CA')}: {str(self.ca)!r} has no certificates in PEM format") from error
        except OSError as error:
            raise BadSetting(f"{self._of('CA')}: can't read {str(self.ca)!r}: {error.strerror}") from error

    def _prove(self, context: ssl.SSLContext) -> None:
        if not (self.certificate and self.key):
            return
        for setting, path in (("CERTIFICATE", self.certificate), ("KEY", self.key)):
            try:
                path.read_bytes()
            except OSError as error:
                raise BadSetting(f"{self._of(setting)}: can't read {str(path)!r}: {error.strerror}") from error
        try:
            # Never prompt for the key's password, because nobody could enter it.
            context.load_cert_chain(self.certificate, self.key, password=lambda: "")
        except (ssl.SSLError, ValueError) as error:
            raise BadSetting(
                f"{self._of('CERTIFICATE')}: {str(self.certificate)!r} and the key {str(self.key)!r} don't match or "
                f"are not in PEM format, or the key has a password: {error}"
            ) from error

    def _of(self, setting: str) -> str:
        return f"DTS_{self.name.upper()}_{setting}"

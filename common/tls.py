"""TLS contexts from the settings: the trusted CAs, and the own certificate.

DTS_<NAME>_CA, DTS_<NAME>_CERTIFICATE and DTS_<NAME>_KEY are paths of PEM files. The server's certificate
and host name are always verified.
"""

import ssl
from dataclasses import dataclass
from pathlib import Path

from common.domain.errors import BadSetting
from dts_client.tls import load_ca_file, trusting, verify_like_curl


def connection_context(ca: str | Path | None, setting: str) -> ssl.SSLContext:
    """Like `trusting`, but raises OSError, which libraries expect while they connect."""
    try:
        return trusting(Path(ca) if ca else "", setting)
    except BadSetting as error:
        raise OSError(str(error)) from error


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
        context = trusting(Path(self.ca) if self.ca else "", self._of("CA"))
        self._prove(context)
        return context

    def server(self) -> ssl.SSLContext:
        """Return the context for servers. With a CA file, clients need a certificate too. Raises BadSetting."""
        if not self.certificate:
            raise BadSetting(
                f"{self._of('CA')}: a server with TLS also needs {self._of('CERTIFICATE')} and {self._of('KEY')}"
            )
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        verify_like_curl(context)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        if self.ca:
            load_ca_file(context, self.ca, self._of("CA"))
            context.verify_mode = ssl.CERT_REQUIRED
        self._prove(context)
        return context

    def check_pair(self) -> None:
        """Raise BadSetting if only one of certificate and key is set."""
        if bool(self.certificate) != bool(self.key):
            there, missing = ("CERTIFICATE", "KEY") if self.certificate else ("KEY", "CERTIFICATE")
            raise BadSetting(f"{self._of(there)}: requires {self._of(missing)}, which is not set; set both, or neither")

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

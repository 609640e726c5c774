"""Sends notifications as e-mail, by the server in DTS_SMTP_URL."""

import re
import smtplib
import ssl
from base64 import b64encode
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from email.message import EmailMessage
from email.utils import formataddr, formatdate, parseaddr
from pathlib import Path
from typing import Self
from urllib.parse import unquote, urlsplit

from common.domain.errors import BadSetting
from common.text.decoding import UNSAFE
from common.tls import Tls
from dts_client.proxy import ascii_host
from dts_client.tls import unverified_context, with_cert_file_problem
from stage5_ops.automation.notifications.delivery.addresses import is_loopback
from stage5_ops.automation.notifications.delivery.error_codes import is_about_mail
from stage5_ops.automation.notifications.delivery.responses import redact
from stage5_ops.automation.notifications.delivery.webhooks import NotSent

PORTS = {"smtp": 587, "smtps": 465}
ADDRESS = re.compile(r'([^\s,;:<>@"()\[\]\\]+)@([^\s,;<>@"()\\]+)')
CONTINUE, LOGGED_IN = 334, 235
"""Answers of a server to AUTH."""
LOGIN_AGAIN_AFTER = 3600.0
"""The seconds after a refused login. Repeating a wrong password more often could lock the account."""
_EXAMPLE = "is not like smtp://mail.example.com:587 or smtps://user:password@mail.example.com"


@dataclass(frozen=True, slots=True)
class MailServer:
    """The server, and who sends. An administrator sets it, so its address may be private."""

    host: str
    port: int
    sender: str
    secure: bool = False
    """Whether it speaks TLS from the start. Otherwise STARTTLS is used, if it offers that."""
    user: str = ""
    password: str = field(default="", repr=False)
    ca: Path | None = None
    """More CA certificates to trust. With them, TLS is required."""

    @classmethod
    def of(cls, url: str, sender: str, ca: Path | None = None) -> Self:
        """Read a URL like smtp://user:password@mail.example.com:587.

        Raises ValueError, without the URL, and BadSetting for the sender and the CA file.
        """
        try:
            parts = urlsplit(url)
            port = parts.port or PORTS[parts.scheme]
            if not parts.hostname or "@" in parts.path + parts.query + parts.fragment:
                port = 0
        except ValueError, KeyError:
            # Python's text can contain a part of the password.
            port = 0
        if not port:
            raise ValueError(f"{_EXAMPLE}; in a password, write / ? # [ ] % as %2F %3F %23 %5B %5D %25")
        host, user, password = ascii_host(parts.hostname or ""), unquote(parts.username or ""), parts.password or ""
        Tls("smtp", ca).check()
        # Most providers refuse another sender than the login. Some logins, like `apikey`, are not addresses.
        sender = _sender(sender or user) if sender or _address(user) else f"dts@{'localhost' if ':' in host else host}"
        return cls(host, port, sender, parts.scheme == "smtps", user, unquote(password), ca)

    def send(self, to: str, message_id: str, lines: Sequence[str], seconds: float, within: float) -> str:
        """Send a mail whose subject is the first line, and return the server's answer. Raises NotSent.

        `to` is the part of a URL after mailto:. `within` limits each step.
        """
        address = _address(unquote(to))
        if not address:
            raise NotSent("the address is not valid: write one like mailto:ops@example.com", final=True)
        message = EmailMessage()
        message["From"], message["To"], message["Subject"] = self.sender, address, lines[0]
        # The same in each try, so that mail programs can recognise a second copy.
        message["Message-ID"], message["Date"] = f"<{message_id}@dts>", formatdate(seconds)
        message["Auto-Submitted"] = "auto-generated"
        message.set_content("\n".join(lines) + "\n", cte="quoted-printable")
        try:
            return self._deliver(message, within)
        except smtplib.SMTPRecipientsRefused as error:
            raise self._refusal(error, *next(iter(error.recipients.values()))) from error
        except smtplib.SMTPResponseException as error:
            raise self._refusal(error, error.smtp_code, error.smtp_error) from error
        except smtplib.SMTPNotSupportedError as error:
            raise NotSent(f"the mail server refuses it: {error}", final=True) from error
        except OSError as error:
            raise NotSent(self._shown(_reason(error))) from error

    def _deliver(self, message: EmailMessage, within: float) -> str:
        trusted = self._trusted()
        with closing(self._connect(trusted, within)) as server:
            server.ehlo_or_helo_if_needed()
            if not self.secure and server.has_extn("starttls"):
                server.starttls(context=trusted)
                server.ehlo()
            elif not self.secure and self.ca:
                raise NotSent("the mail server offers no TLS, but DTS_SMTP_CA asks for it")
            elif not self.secure and self.user and not is_loopback(self.host):
                raise NotSent("the mail server offers no TLS, so no password is sent to it")
            if self.user:
                self._log_in(server)
            server.send_message(message)
            # The mail is accepted, whatever happens now.
            with suppress(OSError):
                server.quit()
        return "250 accepted by the mail server"

    def _connect(self, trusted: ssl.SSLContext, within: float) -> smtplib.SMTP:
        if self.secure:
            return smtplib.SMTP_SSL(self.host, self.port, timeout=within, context=trusted)
        try:
            return smtplib.SMTP(self.host, self.port, timeout=within)
        except smtplib.SMTPServerDisconnected as error:
            # A server that begins with TLS waits for the client, and the client waits for its greeting.
            if self.port == PORTS["smtps"]:
                advice = "this port needs smtps:// instead of smtp:// in DTS_SMTP_URL"
            else:
                advice = "if this port begins with TLS, write smtps:// instead of smtp:// in DTS_SMTP_URL"
            raise NotSent(f"the mail server sent no greeting on port {self.port}: {advice}") from error

    def _trusted(self) -> ssl.SSLContext:
        if is_loopback(self.host) and not self.ca:
            # Local relays come with a self-signed certificate, and the connection does not leave the machine.
            return unverified_context()
        if not (self.user or self.ca or self.secure):
            # This relay would also get the mail as plain text, so refusing its certificate would protect nothing.
            return unverified_context()
        return Tls("smtp", self.ca).client()

    def _log_in(self, server: smtplib.SMTP) -> None:
        """Try one mechanism, in UTF-8. `SMTP.login` takes only ASCII, and repeats a wrong password with each."""
        offered = server.esmtp_features.get("auth", "").upper().split()
        plain, user, password = self._credentials()
        if "PLAIN" in offered:
            code, text = server.docmd("AUTH", f"PLAIN {plain}")
        elif "LOGIN" in offered:
            code, text = server.docmd("AUTH", "LOGIN")
            for line in (user, password):
                code, text = server.docmd(line) if code == CONTINUE else (code, text)
        elif "CRAM-MD5" in offered and f"{self.user}{self.password}".isascii():
            code, text = server.login(self.user, self.password)
        else:
            raise NotSent("the mail server offers neither AUTH PLAIN nor LOGIN: check DTS_SMTP_URL")
        if code != LOGGED_IN:
            raise smtplib.SMTPAuthenticationError(code, text)

    def _credentials(self) -> list[str]:
        texts = (f"\0{self.user}\0{self.password}", self.user, self.password)
        return [b64encode(text.encode()).decode() for text in texts]

    def _refusal(self, error: smtplib.SMTPException, code: int, text: bytes | str) -> NotSent:
        answer = f"{code} {self._shown(text if isinstance(text, str) else text.decode(errors='replace'))}"
        why = f"the mail server refused {_REFUSED.get(type(error), 'the mail')}: {answer}"
        if isinstance(error, smtplib.SMTPAuthenticationError) and code // 100 == 5:
            return NotSent(why, again_after=LOGIN_AGAIN_AFTER, answer=answer)
        after_sender = isinstance(error, smtplib.SMTPRecipientsRefused | smtplib.SMTPDataError)
        return NotSent(why, final=after_sender and is_about_mail(code, answer), answer=answer)

    def _shown(self, text: str) -> str:
        return redact(text, [self.password, *self._credentials()] if self.password else [])


_REFUSED: dict[type, str] = {
    smtplib.SMTPAuthenticationError: "the login in DTS_SMTP_URL",
    smtplib.SMTPSenderRefused: "the sender (DTS_SMTP_FROM)",
    smtplib.SMTPConnectError: "the connection",
    smtplib.SMTPRecipientsRefused: "the address",
}


def _reason(error: OSError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        refusal = f"the mail server's certificate is not valid: {error.verify_message}"
        return with_cert_file_problem(f"{refusal}; DTS_SMTP_CA names a file with its CA", error)
    if isinstance(error, ssl.SSLError) and error.reason == "WRONG_VERSION_NUMBER":
        return "the mail server does not begin with TLS on this port: write smtp instead of smtps in DTS_SMTP_URL"
    if isinstance(error, smtplib.SMTPException):
        return f"the mail server refuses it: {error}"
    return f"the mail server can't be reached: {error.strerror or type(error).__name__}"


def _address(text: str) -> str:
    """Return one address with its domain in ASCII, or '' if the text is something else."""
    found = ADDRESS.fullmatch(text)
    # The e-mail package would decode =?…?= to other text.
    return f"{found[1]}@{ascii_host(found[2])}" if found and not UNSAFE.search(text) and "=?" not in text else ""


def _sender(text: str) -> str:
    """Return a sender like `dts <dts@example.com>` as a header has it. Raises BadSetting."""
    name, address = parseaddr(text)
    # A local relay completes a name without a domain, like `root`.
    address = _address(address) if "@" in address else address
    if not address or UNSAFE.search(text):
        raise BadSetting("DTS_SMTP_FROM: is not an address like dts@example.com, or Scheduler <dts@example.com>")
    return formataddr((name, address)) if address.isascii() else address

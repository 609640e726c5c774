"""Which servers a client trusts, and what to do if it doesn't trust one. Internal."""

import ssl
from ipaddress import ip_address
from pathlib import Path

from dts_client.errors import BadSetting, Untrusted

PEM = "-----BEGIN CERTIFICATE-----"
NOT_YET_VALID, EXPIRED, WRONG_HOST, WRONG_ADDRESS = 9, 10, 62, 64
UNKNOWN_ISSUER = (2, 7, 18, 19, 20, 21)
"""Like the line above, these are OpenSSL's codes X509_V_ERR_…."""


def is_loopback(host: str) -> bool:
    """Return whether a host is `localhost` or a loopback address, so that its connections need no TLS."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def certificates_in(ca: str, setting: str = "DTS_API_CA") -> str:
    """Return the certificates in a PEM file, or in `ca` itself if it is PEM text. Raises BadSetting."""
    source = "the text" if PEM in ca else repr(ca)
    try:
        text = ca if PEM in ca else Path(ca).read_text("ascii", "ignore")
    except OSError as error:
        raise BadSetting(f"{setting}: can't read {source}: {error.strerror}") from error
    # Only the certificates, because the file may also contain a key.
    blocks = (block.partition(ssl.PEM_FOOTER)[0] for block in text.split(PEM)[1:])
    found = "".join(f"{PEM}{block}{ssl.PEM_FOOTER}\n" for block in blocks)
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=found)
    except (ssl.SSLError, ValueError, TypeError):
        raise BadSetting(
            f"{setting}: {source} has no certificates in PEM format; use the CA's file, like ca.pem"
        ) from None
    return found


def default_context(purpose: ssl.Purpose = ssl.Purpose.SERVER_AUTH, cadata: str | None = None) -> ssl.SSLContext:
    """Like `ssl.create_default_context`, but Python 3.13 accepts the certificates that older versions and curl do."""
    context = ssl.create_default_context(purpose, cadata=cadata)
    # This flag demands extensions that `openssl req -x509` omits. Signatures, names and dates are still checked.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def trusting(ca: str = "") -> ssl.SSLContext:
    """Return a context that trusts only `ca` (see `certificates_in`), or this machine's CAs. Raises BadSetting."""
    if not ca:
        return default_context()
    context = default_context(cadata=certificates_in(ca))
    # They need not be root certificates. Python 3.13 sets this itself.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


def handshake_error(error: Exception, base: str) -> Untrusted | None:
    """Return the error to raise if `error` was caused by a failed handshake with the API at `base`; otherwise None."""
    if isinstance(error, ssl.SSLCertVerificationError):
        refusal = Untrusted(f"the certificate of {base} {_why(error, base)}")
        refusal.unknown_ca = error.verify_code in UNKNOWN_ISSUER
        return refusal
    if getattr(error, "reason", "") == "WRONG_VERSION_NUMBER":
        return Untrusted(f"{base} doesn't speak HTTPS; check the port, or write http:// if the server uses plain HTTP")
    return None


def _why(error: ssl.SSLCertVerificationError, base: str) -> str:
    if error.verify_code in (WRONG_HOST, WRONG_ADDRESS):
        return "is for other host names. Use a name that it lists, or give the server a certificate for this one"
    if error.verify_code in (NOT_YET_VALID, EXPIRED):
        state = "has expired" if error.verify_code == EXPIRED else "is not valid yet"
        return f"{state}. Check the clocks of both machines, and renew the certificate on the server"
    if error.verify_code in UNKNOWN_ISSUER:
        return (
            f"is not signed by a CA that this client trusts. Run `dts login {base}` and compare the fingerprint with "
            "the server's, or set DTS_API_CA to the file of the server's CA"
        )
    return f"is invalid: {error.verify_message}. Give the server a new one"

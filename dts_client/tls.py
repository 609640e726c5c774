"""Builds the TLS contexts of all clients, checks their CA files, and explains refusals."""

import codecs
import os
import shlex
import ssl
from ipaddress import ip_address
from pathlib import Path

from dts_client.errors import BadSetting, Untrusted

PEM = "-----BEGIN CERTIFICATE-----"
_ANY_PEM = "-----BEGIN "
_PKCS7 = bytes.fromhex("06092a864886f70d010702")
"""The object id near the start of a binary .p7b file, which is how Windows exports a chain of CAs."""
NOT_YET_VALID, EXPIRED, WRONG_HOST, WRONG_ADDRESS = 9, 10, 62, 64
UNKNOWN_ISSUER = (2, 7, 18, 19, 20, 21)
"""Like the line above, these are OpenSSL's codes X509_V_ERR_…."""


def is_loopback(host: str) -> bool:
    """Return whether a host is `localhost` or a loopback address, so that its connections need no TLS."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def trusting(ca: str | Path = "", setting: str = "DTS_API_CA") -> ssl.SSLContext:
    """Return a context for clients that trusts only `ca`, or this machine's CAs if it is empty.

    A string is read by `certificates_in`, and a Path by `load_ca_file`. Raises BadSetting, which names `setting`.
    """
    if isinstance(ca, Path):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        load_ca_file(context, ca, setting)
    else:
        context = ssl.create_default_context(cadata=certificates_in(ca, setting) if ca else None)
    verify_like_curl(context)
    return context


def unverified_context() -> ssl.SSLContext:
    """Return a context that accepts any server. Only for reading a server's CA, and for servers on this machine."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def verify_like_curl(context: ssl.SSLContext) -> None:
    """Set the two flags whose defaults depend on Python's version. Signatures, names and dates are still checked."""
    # A trusted CA need not be a root: companies give their teams the issuing CA.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    # This flag demands extensions that `openssl req -x509` omits.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT


def load_ca_file(context: ssl.SSLContext, file: Path, setting: str) -> None:
    """Let OpenSSL read a PEM file, including blocks like TRUSTED CERTIFICATE. Raises BadSetting."""
    try:
        context.load_verify_locations(file)
    except OSError:
        raise _wrong_content(_read(str(file), setting), str(file), setting) from None


def certificates_in(ca: str, setting: str = "DTS_API_CA") -> str:
    """Return the certificates in a PEM file, or in `ca` itself if it is PEM text. Raises BadSetting."""
    path = "" if _ANY_PEM in ca else ca
    content = _read(path, setting) if path else ca.encode("ascii", "ignore")
    # Only the certificates, because the file may also contain a key.
    blocks = (block.partition(ssl.PEM_FOOTER)[0] for block in content.decode("ascii", "ignore").split(PEM)[1:])
    found = "".join(f"{PEM}{block}{ssl.PEM_FOOTER}\n" for block in blocks)
    if not _can_load(found):
        raise _wrong_content(content, path, setting)
    return found


def cert_file_problem(error: BaseException | None = None) -> str:
    """Return what is wrong with the file in SSL_CERT_FILE, or ''. With `error`, only if that is about an unknown CA.

    OpenSSL skips such a file silently, and still trusts the machine's directory of CAs. Connections can work without
    the file, so call this only after a certificate was refused.
    """
    path = os.environ.get("SSL_CERT_FILE", "")
    if not path or (error and getattr(error, "verify_code", None) not in UNKNOWN_ISSUER):
        return ""
    if _ANY_PEM in path:
        return "SSL_CERT_FILE: has PEM text; save it in a file, and set that file's path"
    try:
        trusting(Path(path), "SSL_CERT_FILE")
    except BadSetting as problem:
        return str(problem)
    return ""


def with_cert_file_problem(message: str, error: BaseException | None = None) -> str:
    """Return the message about a refused certificate, followed by `cert_file_problem` if there is one."""
    problem = cert_file_problem(error)
    return f"{message}. {problem}" if problem else message


def _read(path: str, setting: str) -> bytes:
    try:
        return Path(path).read_bytes()
    except OSError as error:
        advice = "let this user read it" if isinstance(error, PermissionError) else "give the path of the CA's file"
        raise BadSetting(f"{setting}: can't read {path!r}: {error.strerror}; {advice}") from error


def _can_load(certificates: str | bytes) -> bool:
    """Return whether these are valid certificates. Text must be PEM, and bytes must be DER."""
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=certificates)
    except (ssl.SSLError, ValueError, TypeError):
        return False
    return True


def _wrong_content(content: bytes, path: str, setting: str) -> BadSetting:
    """Return the error for content that has no usable CA. `path` is '' for PEM text, which is never quoted."""
    old_file = shlex.quote(path or "FILE")
    new_file = shlex.quote(f"{path or 'FILE'}.pem")
    files = f"-in {old_file} -out {new_file}"
    if not content.strip():
        problem = "is empty; copy the CA's certificate into it"
    elif PEM.encode() in content:
        problem = "is damaged or cut off; copy the CA's certificate again, with its lines BEGIN and END"
    elif b"PRIVATE KEY-----" in content or b"PUBLIC KEY-----" in content:
        problem = "has a key, but no certificate; use the CA's certificate, like ca.pem or ca.crt"
    elif b"BEGIN PKCS7" in content:
        problem = f"is in PKCS #7 format; run `openssl pkcs7 -print_certs {files}`, and use the new file"
    elif _PKCS7 in content[:20]:
        problem = f"is in PKCS #7 format; run `openssl pkcs7 -inform der -print_certs {files}`, and use the new file"
    elif content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        problem = f"is saved as UTF-16; run `iconv -f UTF-16 -t UTF-8 {old_file} > {new_file}`, and use the new file"
    elif _can_load(content):
        problem = f"is in DER format; run `openssl x509 -inform der {files}`, and use the new file"
    else:
        problem = "has no certificates in PEM format; use the CA's file, like ca.pem"
    source = repr(path) if path else "the text"
    return BadSetting(f"{setting}: {source} {problem}")


def handshake_error(error: Exception, base: str) -> Untrusted | None:
    """Return the error to raise if `error` was caused by a failed handshake with the API at `base`; otherwise None."""
    if isinstance(error, ssl.SSLCertVerificationError):
        refusal = Untrusted(with_cert_file_problem(f"the certificate of {base} {_why(error, base)}", error))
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

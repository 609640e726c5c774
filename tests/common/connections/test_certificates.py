"""Each kind of client accepts a company's issuing CA, refuses other servers, and explains a wrong CA file."""

import re
import socket
import ssl
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from common.domain.errors import BadSetting
from common.queues.kafka.access import kafka_access
from common.redis_client.failover import TLS_OPTIONS
from common.redis_client.internals import TlsConnection
from common.registries.zookeeper.connection import _Handler
from common.settings import Settings
from common.tls import Tls
from dts_client.errors import Untrusted
from dts_client.pool import Pool, Request
from dts_client.tls import certificates_in, trusting
from tests.stage5.agents.http.application import serving
from tests.support.certificates import CertificateFiles, create_certificate, create_issuing_ca

pytestmark = pytest.mark.long

HOST = "127.0.0.1"
Connect = Callable[[int, Path | None], socket.socket]


def wrapped(context: ssl.SSLContext, port: int) -> socket.socket:
    with socket.create_connection((HOST, port), 30) as plain:
        return context.wrap_socket(plain, server_hostname=HOST)


def as_api_client(port: int, ca: Path | None) -> socket.socket:
    return wrapped(trusting(str(ca or "")), port)


def as_joined_agent(port: int, ca: Path | None) -> socket.socket:
    return wrapped(trusting(ca.read_text() if ca else ""), port)


def as_rpc_or_mail(port: int, ca: Path | None) -> socket.socket:
    return wrapped(Tls("rpc", ca).client(), port)


def as_kafka(port: int, ca: Path | None) -> socket.socket:
    return wrapped(kafka_access(Settings.load({}, kafka_security="SSL", kafka_ca=ca))["ssl_context"], port)


def as_redis(port: int, ca: Path | None) -> socket.socket:
    connection = TlsConnection(host=HOST, port=port, ssl_ca_certs=ca and str(ca), **TLS_OPTIONS)
    return connection._connect()


def as_zookeeper(port: int, ca: Path | None) -> socket.socket:
    handler = _Handler()
    handler.reply_timeout = 30
    tls = {"use_ssl": True, "verify_certs": True, "check_hostname": True, "certfile": None}
    return handler.create_connection(address=(HOST, port), hostname=HOST, ca=ca and str(ca), **tls)


@pytest.fixture(params=[as_api_client, as_joined_agent, as_rpc_or_mail, as_kafka, as_redis, as_zookeeper])
def connect(request: pytest.FixtureRequest) -> Connect:
    return request.param


@pytest.fixture
def company(tmp_path: Path) -> CertificateFiles:
    """Its `ca` is an issuing CA, whose root is in the folder `root`."""
    create_issuing_ca(tmp_path)
    return create_certificate(tmp_path)


@contextmanager
def server(files: CertificateFiles, client_ca: Path | None = None) -> Iterator[int]:
    with serving(Tls("rpc", client_ca, files.certificate, files.key).server()) as application:
        yield application.server_address[1]


def test_the_issuing_ca_is_enough(connect: Connect, company: CertificateFiles, monkeypatch: pytest.MonkeyPatch) -> None:
    with server(company) as port:
        connect(port, company.ca).close()
        monkeypatch.setenv("SSL_CERT_FILE", str(company.ca))
        connect(port, None).close()


def test_a_server_accepts_clients_of_the_issuing_ca(company: CertificateFiles) -> None:
    context = Tls("rpc", company.ca, company.certificate, company.key).client()
    with server(company, company.ca) as port, wrapped(context, port) as connection:
        connection.sendall(b"GET / HTTP/1.1\r\n\r\n")
        assert connection.recv(100).startswith(b"HTTP/1.1 200")


def test_other_names_expired_certificates_and_other_cas_are_refused(
    connect: Connect, company: CertificateFiles, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    of_the_root = create_certificate(tmp_path / "root")
    # Neither the machine's CAs nor the root above the named CA may count.
    monkeypatch.setenv("SSL_CERT_FILE", str(of_the_root.ca))
    refusals = {
        "mismatch": create_certificate(tmp_path, "other", "DNS:other.test"),
        "has expired": create_certificate(tmp_path, "old", expired=True),
        "unable to get local issuer": of_the_root,
    }
    for reason, files in refusals.items():
        with server(files) as port, pytest.raises(ssl.SSLCertVerificationError, match=reason):
            connect(port, company.ca)


def test_kafka_reads_a_renewed_file_for_the_next_connection(company: CertificateFiles) -> None:
    context = kafka_access(Settings.load({}, kafka_security="SSL", kafka_ca=company.ca))["ssl_context"]
    renewed = company.ca.read_text()
    with server(company) as port:
        company.ca.write_text("")
        with pytest.raises(OSError, match=r"DTS_KAFKA_CA: .* is empty"):
            wrapped(context, port)
        company.ca.write_text(renewed)
        wrapped(context, port).close()


def test_a_setting_may_name_a_file_in_the_trusted_format_of_openssl(company: CertificateFiles) -> None:
    company.ca.write_text(company.ca.read_text().replace(" CERTIFICATE-", " TRUSTED CERTIFICATE-"))
    with server(company) as port:
        as_kafka(port, company.ca).close()


def test_each_wrong_file_has_its_own_message(
    company: CertificateFiles, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pem = company.ca.read_text()
    mistakes = {
        "No such file or directory; give the path": None,
        "is empty; copy": b"\n",
        "is in DER format; run `openssl x509 -inform der -in ": ssl.PEM_cert_to_DER_cert(pem),
        "is in PKCS #7 format; run `openssl pkcs7": pem.replace("CERTIFICATE", "PKCS7").encode(),
        "has a key, but no certificate": company.key.read_bytes(),
        "is damaged or cut off": pem[:200].encode(),
        "has no certificates in PEM format": b"<html>Please log in</html>",
    }
    with server(company) as port:
        for number, (message, content) in enumerate(mistakes.items()):
            file = tmp_path / f"wrong-{number}"
            if content:
                file.write_bytes(content)
            with pytest.raises(BadSetting, match=f"DTS_API_CA: .*{re.escape(message)}"):
                trusting(str(file))
            with pytest.raises(BadSetting, match=f"DTS_KAFKA_CA: .*{re.escape(message)}"):
                as_kafka(port, file)
            monkeypatch.setenv("SSL_CERT_FILE", str(file))
            with (
                closing(Pool(f"https://{HOST}:{port}", None, 30, 30)) as pool,
                pytest.raises(Untrusted, match=f"SSL_CERT_FILE: .*{re.escape(message)}"),
                pool.request(Request("GET", "/", None, {})),
            ):
                pass


@pytest.mark.parametrize(
    "export",
    [
        "openssl x509 -in {ca} -outform der",
        "openssl crl2pkcs7 -nocrl -certfile {ca}",
        "openssl crl2pkcs7 -nocrl -certfile {ca} -outform der",
        "iconv -f UTF-8 -t UTF-16 {ca}",
    ],
)
def test_the_advised_command_makes_an_exported_file_usable(
    export: str, company: CertificateFiles, tmp_path: Path
) -> None:
    exported = tmp_path / "our ca.cer"
    exported.write_bytes(subprocess.check_output(export.format(ca=company.ca).split()))
    with pytest.raises(BadSetting) as refusal:
        trusting(str(exported))

    (advice,) = re.findall("`(.*)`", str(refusal.value))
    subprocess.run(["sh", "-c", advice], check=True)

    with server(company) as port:
        as_kafka(port, Path(f"{exported}.pem")).close()


def test_a_key_that_is_given_as_text_is_not_quoted(company: CertificateFiles) -> None:
    with pytest.raises(BadSetting, match=r"^DTS_API_CA: the text has a key, but no certificate; [\w' ,.]+$"):
        certificates_in(company.key.read_text())

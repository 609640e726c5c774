"""What dts needs of the private parts of redis-py.

No other file uses them. tests/house/test_private_parts.py lists them.
"""

import socket
from typing import Any

from redis import SSLConnection

from common.tls import connection_context


def socket_of(connection: object) -> socket.socket | None:
    """Return the socket of a connection. Returns None if it is not connected, or is only simulated."""
    sock = getattr(connection, "_sock", None)
    return sock if isinstance(sock, socket.socket) else None


class TlsConnection(SSLConnection):
    """A connection that trusts only its CA file, if it has one. redis-py would also trust this machine's CAs."""

    def _wrap_socket_with_ssl(self, sock: socket.socket) -> Any:
        # Only redis-py can make the OCSP checks that a URL may ask for.
        if not self.ca_certs or self.ssl_validate_ocsp or self.ssl_validate_ocsp_stapled:
            return super()._wrap_socket_with_ssl(sock)  # type: ignore[no-untyped-call]
        context = connection_context(self.ca_certs, "DTS_REDIS_CA")
        if self.ca_path or self.ca_data:
            context.load_verify_locations(capath=self.ca_path, cadata=self.ca_data)
        context.check_hostname = self.check_hostname
        context.verify_mode = self.cert_reqs
        for flag in self.ssl_include_verify_flags or ():
            context.verify_flags |= flag
        if self.certfile:
            context.load_cert_chain(self.certfile, self.keyfile, self.certificate_password)
        if self.ssl_min_version:
            context.minimum_version = self.ssl_min_version
        if self.ssl_ciphers:
            context.set_ciphers(self.ssl_ciphers)
        return context.wrap_socket(sock, server_hostname=self.host)

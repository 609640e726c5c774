"""TlsConnection: TLS on top of a connection of the API.

gunicorn's own TLS blocks a thread during the handshake, without a time limit. Here the handshake never blocks a thread,
and requests keep the time limits of the underlying connection.
"""

import contextlib
import errno
import socket
import ssl
import time
from typing import Any

from gunicorn.http.errors import ParseException

HANDSHAKE = b"\x16"
"""The first byte that a TLS client sends."""
CHUNK = 65_536


class TlsConnection:
    """A TLS connection with the methods of a socket that gunicorn uses. Only one thread may use it at a time."""

    def __init__(self, plain: socket.socket, context: ssl.SSLContext, handshake_within: float) -> None:
        """Wrap a socket in TLS. The handshake happens during the first reads, within `handshake_within` seconds."""
        self.plain = plain
        self.fileno = plain.fileno
        self.close = plain.close
        self.setblocking = plain.setblocking
        self.settimeout = plain.settimeout
        self.gettimeout = plain.gettimeout
        # The TLS library never touches the socket. It reads and writes encrypted bytes in these two buffers.
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        self._handshake_until = time.monotonic() + handshake_within
        # Bytes that are decrypted, but that `recv` has not returned yet.
        self._unread = b""
        # Whether the client has sent its first bytes. Only those show whether it speaks TLS.
        self._begun = False
        # Whether TLS is over, after `shutdown` or because the client speaks plain HTTP.
        self._ended = False

    def poll(self) -> bool:
        """Process the bytes that have arrived, without waiting for more.

        Returns whether `recv` now has data, or has reached the end of the stream. Raises ParseException if the client
        speaks plain HTTP, and OSError if TLS fails.
        """
        in_handshake = not self._tls.version()
        if in_handshake and time.monotonic() > self._handshake_until:
            raise TimeoutError("the handshake takes too long")
        self.plain.setblocking(False)
        try:
            self._fill()
        except BlockingIOError:
            return False
        return True

    def recv(self, size: int) -> bytes:
        """Return up to `size` decrypted bytes. After TLS has ended, return the socket's bytes as they are."""
        if self._ended:
            return self.plain.recv(size)
        self._fill()
        data = self._unread[:size]
        self._unread = self._unread[size:]
        return data

    def sendall(self, data: Any) -> None:
        view = memoryview(data)
        for start in range(0, len(view), CHUNK):
            try:
                self._tls.write(view[start : start + CHUNK])
            except ssl.SSLError as error:
                raise _as_connection_reset(error) from error
            self._flush()

    send = sendall

    def shutdown(self, how: int) -> None:
        """Notify the client that the data is complete. Whatever the client sends afterwards is not decrypted."""
        if not self._ended:
            self._ended = True
            with contextlib.suppress(ssl.SSLError):
                self._tls.unwrap()
            self._flush()
        self.plain.shutdown(how)

    def _fill(self) -> None:
        """Decrypt until there is unread data, or the client has closed its side. The first reads do the handshake."""
        while not self._unread:
            try:
                self._unread = self._tls.read(CHUNK)
                return
            except ssl.SSLWantReadError:
                pass  # TLS needs more bytes from the socket, which are received below
            except ssl.SSLEOFError, ssl.SSLZeroReturnError:
                return
            except ssl.SSLError as error:
                raise _as_connection_reset(error) from error
            finally:
                # A read can produce bytes for the client, such as the next message of the handshake.
                self._flush()
            received = self.plain.recv(CHUNK)
            if not received:
                return
            is_plain_http = not self._begun and not received.startswith(HANDSHAKE)
            if is_plain_http:
                self._ended = True
                raise ParseException("this port speaks only HTTPS; write https:// instead of http:// in the address")
            self._begun = True
            self._incoming.write(received)

    def _flush(self) -> None:
        if self._outgoing.pending:
            self.plain.sendall(self._outgoing.read())


def _as_connection_reset(error: ssl.SSLError) -> OSError:
    """Return the error that gunicorn treats as a closed connection, so that it logs no stack trace."""
    return ConnectionResetError(errno.ECONNRESET, f"TLS error {error.reason}")

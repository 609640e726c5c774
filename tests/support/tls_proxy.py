"""A TLS terminator: it authenticates clients by TLS, and forwards them to a server without TLS."""

import asyncio
import contextlib
import socket
import ssl
import threading
from collections.abc import Iterator

from common.tls import Tls
from dts_tools.lab.ports import LOOPBACK
from tests.support.certificates import CertificateFiles

CHUNK = 65_536


@contextlib.contextmanager
def tls_proxy(port: int, ours: CertificateFiles) -> Iterator[int]:
    """Run it during the block. Yields the TLS port that leads to `port`."""
    context = Tls("terminator", ours.ca, ours.certificate, ours.key).server()
    with forwarding(socket.create_server((LOOPBACK, 0)), port, context) as tls_port:
        yield tls_port


@contextlib.contextmanager
def forwarding(listener: socket.socket, port: int, context: ssl.SSLContext | None) -> Iterator[int]:
    """Forward the connections of a socket to `port` during the block, and close it afterwards. Yields its own port."""
    loop = asyncio.new_event_loop()
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    async def led(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        transport = writer.transport
        try:
            there, on = await asyncio.open_connection(LOOPBACK, port)
            await asyncio.gather(_lead(reader, on), _lead(there, writer))
        except asyncio.CancelledError:
            # Closing TLS would wait for the client.
            transport.abort()

    server = loop.run_until_complete(asyncio.start_server(led, sock=listener, ssl=context))
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        asyncio.run_coroutine_threadsafe(_end_all(server), loop).result()
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


async def _end_all(server: asyncio.Server) -> None:
    server.close()
    server.abort_clients()
    # A connection that was being accepted starts its task meanwhile.
    while left := asyncio.all_tasks() - {asyncio.current_task()}:
        for task in left:
            task.cancel()
        await asyncio.gather(*left, return_exceptions=True)
        await asyncio.sleep(0)  # noqa: TID251 - it only lets the callbacks of the loop run


async def _lead(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while data := await reader.read(CHUNK):
            writer.write(data)
            await writer.drain()

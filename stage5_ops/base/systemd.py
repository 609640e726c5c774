"""Notifies systemd when a service is ready (sd_notify(3)), so that `systemctl restart` returns then.

Only the main process of a service may notify systemd. With `NotifyAccess=all`, tasks could do so, too, and stop their
agent. But it is often a fork that becomes ready, so a thread of the main process passes the news on.
"""

import os
import select
import signal
import socket
import threading
from contextlib import suppress

from common.process import running

READY_WITHIN = 30.0
"""After so many seconds, a service counts as started although it is not ready. It may wait for another machine, or
load a large store. Neither is a reason for systemd to kill it, or to delay the rest of the boot.
"""


def notify_when_ready(role: str) -> None:
    """Notify systemd when `role` is ready, in this process or in a later fork. Does not block.

    Call it in the main process, after its last `exec`. It does nothing unless the unit has `Type=notify`.
    """
    # Removed, so that neither tasks nor Valkey inherit it.
    address = os.environ.pop("NOTIFY_SOCKET", "")
    if not address:
        return
    ready = os.eventfd(0)
    running.on_ready[role] = lambda: os.eventfd_write(ready, 1)
    # The thread inherits this mask, so it never takes a signal that the main thread has blocked around a fork.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    threading.Thread(target=_wait_and_notify, args=(ready, address), name="systemd", daemon=True).start()
    signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _wait_and_notify(ready: int, address: str) -> None:
    """The process forks meanwhile, so this must take no lock, and therefore must not log."""
    readable, _, _ = select.select([ready], [], [], READY_WITHIN)
    if not readable:
        _send(address, b"READY=1\nSTATUS=not ready yet; see the log")
        os.eventfd_read(ready)
    # An empty status, because "ready" would still be shown during a later outage.
    _send(address, b"READY=1\nSTATUS=")


def _send(address: str, message: bytes) -> None:
    if address.startswith("@"):
        address = "\0" + address[1:]
    # The variable may be left over from another service. If systemd does wait, it reports the missing message.
    with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
        connection.sendto(message, address)

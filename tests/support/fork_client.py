"""Runs a command as a fork, for a shell. It passes on its streams, directory and environment, but no signals.

python -I -S fork_client.py FD MAIN NAME ARGUMENT...        FD is the socket of tests/support/fork_server.py
"""

import _socket
import marshal
import os
import sys


def main(number: str, function: str, *argv: str) -> int:
    order = {"main": function, "argv": argv, "env": dict(os.environ), "cwd": os.getcwd()}  # noqa: PTH109
    # To load `socket` would take longer than all the rest.
    ours, theirs = _socket.socketpair(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
    files = b"".join(file.to_bytes(4, sys.byteorder) for file in (theirs.fileno(), 1, 2, 0))
    _socket.socket(fileno=int(number)).sendmsg(
        [marshal.dumps(order)], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, files)]
    )
    theirs.close()
    _pid, code = ours.recv(20), int(ours.recv(20))
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

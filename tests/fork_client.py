"""Runs a command as a fork, for a shell. It passes on its streams, directory and environment, but no signals.

python -I -S fork_client.py FD MAIN NAME ARGUMENT...        FD is the socket of tests/fork_server.py
"""

import json
import os
import socket
import sys


def main(number: str, function: str, *argv: str) -> int:
    order = {"main": function, "argv": argv, "env": dict(os.environ), "cwd": os.getcwd()}  # noqa: PTH109
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs, socket.socket(fileno=int(number)) as orders:
        socket.send_fds(orders, [json.dumps(order).encode()], [theirs.fileno(), 1, 2, 0])
    _pid, code = ours.recv(20), int(ours.recv(20))
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

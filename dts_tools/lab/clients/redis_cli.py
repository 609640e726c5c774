"""A substitute for redis-cli, which the wheel of Valkey lacks. It sends one command, or runs MONITOR."""

import os
import sys
from argparse import REMAINDER, Namespace
from collections.abc import Iterator, Sequence
from typing import Any

from redis import ConnectionPool, RedisError

from dts_tools.lab.clients.substitute import SubstituteParser

STATUS_REPLIES = (b"OK", b"PONG")
"""Answers that are shown without quotes. The library doesn't distinguish them from strings."""


def main(arguments: Sequence[str]) -> int:
    """Send the command, and print its answer."""
    options = _parse(arguments)
    words = [os.fsencode(word) for word in (options.command, *options.arguments)]
    if options.x:
        words.append(sys.stdin.buffer.read())
    url = options.url or f"redis://{options.host}:{options.port}"
    password = os.environ.get("REDISCLI_AUTH")
    try:
        pool = ConnectionPool.from_url(url, password=password, protocol=2, socket_timeout=None)
        connection: Any = pool.get_connection()
        connection.send_command(*words)
        _print(connection.read_response(), raw=options.raw)
        while options.command.upper() == "MONITOR":
            _print(connection.read_response(), raw=True)
    except (RedisError, ValueError) as error:
        sys.exit(f"(error) {error}")
    return 0


def _parse(arguments: Sequence[str]) -> Namespace:
    parser = SubstituteParser("redis-cli", "redis-tools")
    parser.add_argument("-h", dest="host", default="127.0.0.1")
    parser.add_argument("-p", dest="port", type=int, default=6379)
    parser.add_argument("-u", dest="url")
    parser.add_argument("-x", action="store_true", help="read the last argument from stdin")
    parser.add_argument("--raw", action="store_true", default=not sys.stdout.isatty())
    parser.add_argument("--no-raw", dest="raw", action="store_false")
    parser.add_argument("command")
    parser.add_argument("arguments", nargs=REMAINDER)
    return parser.parse_args(arguments)


def _print(answer: object, *, raw: bool) -> None:
    if raw:
        sys.stdout.buffer.write(_raw(answer) + b"\n")
    else:
        sys.stdout.writelines(f"{line}\n" for line in _typed_lines(answer))
    sys.stdout.flush()


def _raw(answer: object) -> bytes:
    if isinstance(answer, list):
        return b"\n".join(map(_raw, answer))
    if isinstance(answer, bytes):
        return answer
    return b"" if answer is None else str(answer).encode()


def _typed_lines(answer: object) -> Iterator[str]:
    """Yield the lines for a terminal, where strings are quoted and control characters are escaped."""
    match answer:
        case None:
            yield "(nil)"
        case []:
            yield "(empty array)"
        case list():
            for number, item in enumerate(answer, 1):
                label = f"{number:>{len(str(len(answer)))}}) "
                for line in _typed_lines(item):
                    yield label + line
                    label = " " * len(label)
        case bytes() if answer in STATUS_REPLIES:
            yield answer.decode()
        case bytes():
            escaped = answer.decode("latin-1").encode("unicode_escape").decode().replace('"', '\\"')
            yield f'"{escaped}"'
        case _:
            yield f"(integer) {answer}"

"""`dts redis`: sends one command to the Redis that the settings name."""

from collections.abc import Iterator, Mapping

import click

from dts_tools.cli.errors import Refused
from dts_tools.cli.options import json_option, server_option
from dts_tools.output.console import many_lines, print_json

ENDLESS = ("MONITOR", "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "SYNC", "PSYNC")


@click.command(
    short_help="Send one command to the Redis that dts uses.",
    context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False},
)
@click.argument("words", nargs=-1, required=True, metavar="COMMAND [ARGUMENT]...")
@json_option
@server_option
def redis(words: tuple[str, ...], as_json: bool, redis_url: str | None) -> None:
    """Send one command to the Redis that stores the tasks, and print its answer, one value per line.

    It connects like dts: through Sentinels to the master, with the user, password and certificates of DTS_REDIS_*.
    redis-cli doesn't read these settings. A missing value is printed as an empty line. Put options before COMMAND.

    \b
    Examples:
      dts redis PING
      dts redis INFO memory
      dts redis LRANGE tasks:dead 0 -1
      dts redis --json HGETALL task:nightly

    Exit codes: 0 answered · 2 wrong usage · 4 refused by Redis · 5 Redis can't be reached.
    """
    from redis.exceptions import ResponseError

    from common.redis_client.connect import connect, redis_errors
    from dts_tools.cli.connection import settings_for

    if words[0].upper() in ENDLESS:
        raise click.UsageError(f"{words[0]} never ends, so it is not supported here. Use redis-cli.")
    # A blocking client never repeats a command: an LPUSH whose answer was lost may have been carried out.
    with connect(settings_for(redis_url).redis_url, blocking=True) as client:
        client.response_callbacks.clear()  # they convert answers to Python types
        try:
            with redis_errors():
                answer = client.execute_command(*words)
        except ResponseError as error:
            raise Refused(f"Redis refused the command: {error}") from None
    if as_json:
        print_json(_plain(answer))
        return
    for line in _lines(answer):
        click.echo(many_lines(line))


def _plain(answer: object) -> object:
    """Convert the answer to types that JSON supports."""
    if isinstance(answer, Mapping):
        return {str(name): _plain(value) for name, value in answer.items()}
    if isinstance(answer, list | tuple | set | frozenset):
        return [_plain(value) for value in answer]
    return answer if isinstance(answer, int | float | None) else str(answer)


def _lines(answer: object) -> Iterator[str]:
    """Yield each value; a field's name comes before its value."""
    if isinstance(answer, Mapping):
        for name, value in answer.items():
            yield str(name)
            yield from _lines(value)
    elif isinstance(answer, list | tuple | set | frozenset):
        for value in answer:
            yield from _lines(value)
    else:
        yield "" if answer is None else str(answer).rstrip("\r\n")

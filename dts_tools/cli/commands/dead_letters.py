"""`dts dlq`: shows dead letters, sends them again or deletes them."""

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING, Any

import click

from dts_tools.cli.errors import NotFound
from dts_tools.cli.groups import Group
from dts_tools.cli.options import json_option, server_option
from dts_tools.output.console import Cell, on_terminal, print_details, print_json, print_note, print_table

if TYPE_CHECKING:
    from common.queues.dead_letters import AllDeadLetters, DeadLetter
    from dts_tools.cli.connection import Backend


@click.group(cls=Group, short_help="Show invalid messages; send them again or delete them.")
def dlq() -> None:
    """Show and handle dead letters: messages that could not be processed, such as invalid tasks pushed into the queue.
    They are kept, with the reason, until you send them again or delete them.

    \b
    Examples:
      dts dlq list
      dts dlq get 1
      dts dlq replay 1               send it again to its first destination
      dts dlq remove --all
    """


@dlq.command("list", short_help="List the dead letters, newest first.")
@click.option("-l", "--limit", type=click.IntRange(1, 10_000), default=50, show_default=True, help="At most so many.")
@json_option
@server_option
@click.pass_context
def list_letters(ctx: click.Context, limit: int, as_json: bool, redis_url: str | None) -> None:
    """List the dead letters, newest first. In a pipe the columns are: number, time, where it was sent, reason, body.

    \b
    Example:
      dts dlq list --limit 10

    \b
    Exit codes: 0 listed, even if there is none · 5 no server
    """
    from dts_tools.cli.views.times import ago

    with _opened(ctx, redis_url) as (connection, stored):
        letters, now = stored.newest()[:limit], connection.clock.time()
    if as_json:
        print_json({"deadLetters": [_fields(letter) for letter in letters]})
    elif letters or not on_terminal():
        rows = (
            (str(number), Cell(ago(letter.at, now), plain=letter.at), letter.queue, letter.reason, _body(letter))
            for number, letter in enumerate(letters, 1)
        )
        print_table(
            ("no", "when", "sent to", "reason", "body"), rows, elastic=["reason", "body"], optional=["when", "sent to"]
        )
    else:
        print_note("No dead letters.")


@dlq.command("get", short_help="Show one dead letter in full.")
@click.argument("number", type=click.IntRange(min=1))
@json_option
@server_option
@click.pass_context
def show(ctx: click.Context, number: int, as_json: bool, redis_url: str | None) -> None:
    """Show one dead letter with its whole body. NUMBER is its number in `dts dlq list`.

    \b
    Example:
      dts dlq get 1 --json | jq -r .body

    \b
    Exit codes: 0 shown · 3 there are fewer · 5 no server
    """
    with _opened(ctx, redis_url) as (_, stored):
        (letter,) = _chosen(stored.newest(), [number])
    if as_json:
        print_json(_fields(letter))
    else:
        print_details(_fields(letter).items())


@dlq.command(short_help="Send dead letters again, unchanged.")
@click.argument("numbers", type=click.IntRange(min=1), nargs=-1)
@click.option("--all", "all_of_them", is_flag=True, help="All of them.")
@server_option
@click.pass_context
def replay(ctx: click.Context, numbers: Sequence[int], all_of_them: bool, redis_url: str | None) -> None:
    """Send dead letters again to their first destination. NUMBERS are those in `dts dlq list`. Do this after the cause
    is fixed, for example by an upgrade; a message that still can't be read becomes a dead letter again.

    \b
    Example:
      dts dlq replay 1 2

    \b
    Exit codes: 0 done · 2 none is named · 3 there are fewer · 5 no server
    """
    _each(ctx, redis_url, numbers, all_of_them, "replay")


@dlq.command("remove", short_help="Remove dead letters.")
@click.argument("numbers", type=click.IntRange(min=1), nargs=-1)
@click.option("--all", "all_of_them", is_flag=True, help="All of them.")
@server_option
@click.pass_context
def drop(ctx: click.Context, numbers: Sequence[int], all_of_them: bool, redis_url: str | None) -> None:
    """Remove dead letters. NUMBERS are those in `dts dlq list`.

    \b
    Example:
      dts dlq remove --all

    \b
    Exit codes: 0 done · 2 none is named · 3 there are fewer · 5 no server
    """
    _each(ctx, redis_url, numbers, all_of_them, "drop")


@contextmanager
def _opened(ctx: click.Context, redis_url: str | None) -> Iterator[tuple[Backend, AllDeadLetters]]:
    from common.queues.dead_letters import AllDeadLetters, open_dead_letters
    from dts_tools.cli.connection import backend

    with backend(ctx, redis_url) as connection:
        keepers = open_dead_letters(connection.redis, connection.store.keys, connection.kafka, connection.kafka_access)
        with closing(AllDeadLetters(keepers)) as stored:
            yield connection, stored


def _chosen(letters: list[DeadLetter], numbers: Sequence[int]) -> list[DeadLetter]:
    if numbers and max(numbers) > len(letters):
        raise NotFound(f"there is no dead letter {max(numbers)}. `dts dlq list` shows the existing ones")
    return [letters[number - 1] for number in dict.fromkeys(numbers)] if numbers else letters


def _each(ctx: click.Context, redis_url: str | None, numbers: Sequence[int], all_of_them: bool, what: str) -> None:
    from dts_tools.cli.connection import record_audit

    def handle(letters: Sequence[DeadLetter]) -> int:
        handled = stored.replay(letters) if what == "replay" else stored.drop(letters)
        record_audit(connection, f"letter.{what}", sorted({letter.queue for letter in letters}))
        return handled

    if bool(numbers) == all_of_them:
        raise click.UsageError("give the numbers of dead letters, or --all.")
    with _opened(ctx, redis_url) as (connection, stored):
        letters = _chosen(stored.newest(), numbers)
        if what == "replay":
            whole = [letter for letter in letters if letter.whole or numbers]
            print_note(f"{handle(whole)} sent again.")
            if len(whole) < len(letters):
                print_note(f"{len(letters) - len(whole)} can't be sent again: only the first part of them was stored.")
            return
        done = dropped = handle(letters)
        # `newest` reads a limited number of letters.
        while all_of_them and dropped:
            dropped = handle(stored.newest())
            done += dropped
    print_note(f"{done} dropped.")


def _fields(letter: DeadLetter) -> dict[str, Any]:
    return {"queue": letter.queue, "at": letter.at, "reason": letter.reason, "id": letter.id, "body": _body(letter)}


def _body(letter: DeadLetter) -> str:
    from common.features.notifications.headers import hide_headers_in

    return hide_headers_in(letter.body)

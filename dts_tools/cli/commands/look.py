"""`dts look`: a live view of a running system."""

import time
from dataclasses import asdict, replace
from typing import TYPE_CHECKING

import click

from common.domain.errors import Unavailable
from dts_tools.cli.options import json_option, server_option
from dts_tools.output.console import on_terminal, one_line, print_json, terminal

if TYPE_CHECKING:
    from rich.text import Text

    from dts_tools.demo.engine.observer import AttachedSystem
    from dts_tools.demo.engine.snapshot import SystemSnapshot, TopicSnapshot
    from dts_tools.demo.engine.texts import Texts

REFRESH_INTERVAL = 0.2
"""Seconds between two updates."""
FRESH = 1.5
"""Seconds for which a change is highlighted."""
WIDE = 110
"""Columns that the full view needs."""
LOOKS = 100
"""How many scan steps a single snapshot may take to find all agents in a large store."""


@click.command(short_help="Watch tasks, agents, the election and topics live.")
@click.option("--once", is_flag=True, help="Print one snapshot and exit; this is the default in a pipe.")
@json_option
@server_option
def look(once: bool, as_json: bool, redis_url: str | None) -> None:
    """Show a live view of the latest tasks, the queues, the schedulers, the agents with their leases, and the processes
    of tasks on this machine. Each panel shows a command that prints the same data, and recent changes are highlighted.

    With ZooKeeper, it shows the nodes of the election, and who watches whom. With Kafka, it shows each partition's end
    offset, committed offset and lag, and its last messages. It joins no consumer group and changes no offset.

    On a terminal, a fault shows only by its symptoms. `dts ps`, a pipe and --json name the frozen or dead process.

    \b
    Examples:
      dts look                       until q or Ctrl-C
      dts look --once                all rows and commands, also those that don't fit on the screen
      dts look --json | jq '.counts'

    Exit codes: 0 shown · 5 no server.
    """
    from dts_tools.cli.attach import attached
    from dts_tools.demo.engine.texts import language_of, load

    phrases = load("dts_tools.demo.terminal.phrases", language_of())
    with attached(redis_url) as there:
        if on_terminal() and not (once or as_json):
            _show_live(there, phrases)
            return
        picture = _full_snapshot(there)
        if as_json:
            print_json(_document(picture, there.place))
        elif on_terminal():
            _show_once(picture, phrases)
        else:
            _print(picture)


def _full_snapshot(there: AttachedSystem) -> SystemSnapshot:
    """Return one snapshot with all agents. Raises Unavailable."""
    for _ in range(LOOKS):
        picture = there.observer.look()
        if picture.away:
            raise Unavailable(picture.away)
        if there.observer.went_round:
            break
    return picture


def _show_live(there: AttachedSystem, phrases: Texts) -> None:
    from rich.console import Group
    from rich.live import Live
    from rich.text import Text

    from dts_tools.demo.terminal.drawing import dense_drawing
    from dts_tools.demo.terminal.keyboard import keyboard
    from dts_tools.demo.terminal.overview import fit, overview
    from dts_tools.demo.terminal.pace import QUIT
    from dts_tools.demo.terminal.panels import FEW, MANY, ChangeTracker

    news, console = ChangeTracker(FRESH), terminal()

    def frame() -> Group:
        picture = there.observer.look()
        title = Text(f"{there.place}   ", style="bold", no_wrap=True, overflow="ellipsis")
        title.append(phrases("look.hint"), style="dim")
        full = overview(picture, MANY if console.width >= WIDE else FEW, phrases)
        shown = fit(full, console.height - 2)
        if shown != full:
            title.append(f" · {phrases('look.shortened')}", style="dim")
        return Group(title, _headline(picture), dense_drawing(shown, phrases, news.mark(shown, time.monotonic())))

    try:
        with keyboard() as pressed, Live(console=console, screen=True, auto_refresh=False) as live:
            while True:
                live.update(frame(), refresh=True)
                if pressed(REFRESH_INTERVAL) in QUIT:
                    return
    except KeyboardInterrupt:
        return


def _show_once(picture: SystemSnapshot, phrases: Texts) -> None:
    from rich.text import Text

    from dts_tools.demo.terminal.drawing import dense_drawing
    from dts_tools.demo.terminal.overview import overview
    from dts_tools.demo.terminal.panels import FEW, MANY

    console = terminal()
    console.print(_headline(picture))
    for panel in overview(picture, MANY if console.width >= WIDE else FEW, phrases):
        console.print(dense_drawing([replace(panel, commands=())], phrases, ()))
        for command in panel.commands:
            # The terminal wraps a long command, so that it is copied as one line.
            console.print(Text(f"   $ {one_line(command)}", style="dim"), soft_wrap=True)
        console.print()


def _headline(picture: SystemSnapshot) -> Text:
    """Return the number of tasks in each status, or why Redis can't be read."""
    from dts_tools.demo.terminal.drawing import text
    from dts_tools.demo.terminal.panels import counts

    if picture.away:
        return text(picture.away, "bold red")
    return text("  ").join(map(text, counts(picture)))


def _print(picture: SystemSnapshot) -> None:
    """Print tab-separated rows under headings that begin with #."""
    from dts_tools.demo.terminal.panels import counts, panels_for_scripts, plain

    click.echo("# counts\t" + "\t".join(cell.text for cell in counts(picture)))
    for panel in panels_for_scripts(picture):
        click.echo(f"# {panel.id}\t{one_line(' ; '.join(panel.commands))}")
        if panel.problem:
            click.echo(f"# {panel.problem}")
        for row in panel.rows:
            cells = [*row.cells, *([row.moving] if row.moving else [])]
            click.echo("\t".join(one_line(plain(cell)) for cell in cells))


def _document(picture: SystemSnapshot, place: str) -> dict[str, object]:
    return {
        "redis": place,
        "counts": dict(picture.counts),
        "tasks": [{**task.fields, "log": task.log, "history": list(task.history)} for task in picture.tasks.values()],
        "queues": {queue.key: {"length": queue.length, "first": list(queue.head)} for queue in picture.queues.values()},
        "agents": [
            {"agent": lease.agent, "held": bool(lease.fields), "left": lease.left, **lease.fields}
            for lease in picture.leases.values()
        ],
        "members": [
            {"name": member.name, "role": member.role, "pid": member.pid or None, "state": member.state}
            for member in picture.members
        ],
        "taskProcesses": [
            {"taskId": process.task_id, "attempt": process.attempt, "pid": process.pid, "name": process.name}
            for process in picture.processes
        ],
        # Both are null without that server, and while it can't be read.
        "election": list(map(asdict, picture.election)) if picture.names.zookeeper and picture.registry else None,
        "topics": list(map(_topic_document, picture.topics)) if picture.names.kafka and picture.topics else None,
    }


def _topic_document(topic: TopicSnapshot) -> dict[str, object]:
    return {
        "name": topic.name,
        "group": topic.group or None,
        "readers": list(topic.readers),
        "deadLetters": topic.dead_letters,
        "partitions": [asdict(partition) for partition in topic.partitions],
    }

"""`dts agent list`, `drain`, `resume`: shows agents, and controls which ones get new tasks."""

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

import click

from common.process.plugins import plugin_modules
from dts_tools.cli.groups import Group
from dts_tools.cli.options import json_option, tasks_option
from dts_tools.output.console import on_terminal, print_json, print_note, print_table
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from common.domain.status import Answer
    from dts_tools.cli.connection import TaskConnection

BY = "cli"
COLUMNS = ("agent", "state", "holds", "slots", "host", "pid", "boot", "version")


class _ExtensibleGroup(Group):
    """Also has the commands in `SUBCOMMANDS[name of the group]` of each plug-in's commands.py.

    Plug-ins are loaded only for the help, and for a command that the group itself does not have.
    """

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted({*self.commands, *self._added()})

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return self.commands.get(cmd_name) or self._added().get(cmd_name)

    def _added(self) -> dict[str, click.Command]:
        groups = (getattr(module, "SUBCOMMANDS", {}) for module in plugin_modules("commands"))
        return {command.name: command for added in groups for command in added.get(self.name, ())}


@click.group(cls=_ExtensibleGroup, short_help="Show agents; drain one before maintenance.")
def agent() -> None:
    """Show agents, stop giving them new tasks (drain), or start again (resume).

    \b
    Examples:
      dts agent list
      dts agent drain agent-2        no new tasks; running ones continue
      dts agent resume agent-2
    """


@agent.command("list", short_help="List the agents.")
@json_option
@tasks_option
@click.pass_context
def list_agents(ctx: click.Context, as_json: bool, redis_url: str | None) -> None:
    """List all agents, sorted by id.

    An agent is the process that runs tasks on a machine. Use this command to check that a new agent has connected, or
    to see why an agent gets no tasks.

    \b
    States:
      live         running, and gets new tasks
      drained      running, but gets no new tasks until `dts agent resume`
      quarantined  it failed repeatedly, and gets no new tasks for a while
      unready      running, but it can't start tasks and gets none; the reason is printed on stderr
      gone         not running: its lease has expired

    \b
    Example:
      dts agent list --json | jq -r '.agents[] | select(.state == "gone").agent'

    On a terminal and with --json, the list also shows what each agent does with untrusted tasks, which are tasks that
    no admin wrote; see `dts docs sandbox`.

    In a pipe the columns are: id, state, tasks, slots, host, pid, boot, version.

    \b
    Exit codes: 0 listed, even if there is none · 5 no server
    """
    from dts_tools.cli.connection import open_tasks

    with open_tasks(ctx, redis_url) as connection:
        found: Sequence[Mapping[str, Any]] = connection.tasks.agents()
    if as_json:
        print_json({"agents": found})
    elif found or not on_terminal():
        # Scripts read the last column as the version.
        names: tuple[str, ...] = (*COLUMNS, "untrusted") if on_terminal() else COLUMNS
        if on_terminal() and len({one.get("project") for one in found}) > 1:
            names = (*names, "project")
        print_table(
            names,
            (["" if one.get(name) is None else str(one[name]) for name in names] for one in found),
            optional=["project", "holds", "slots", "version", "untrusted", "host", "pid", "boot"],
        )
        for one in found:
            if one.get("unready"):
                print_note(f"{one['agent']} is unready: {one['unready']}")
    else:
        print_note("No agents. `dts up 2 -d` starts some on this machine.")


@agent.command(short_help="Stop giving new tasks to agents.")
@click.argument("agents", metavar="ID...", nargs=-1, required=True)
@tasks_option
@click.pass_context
def drain(ctx: click.Context, agents: Sequence[str], redis_url: str | None) -> None:
    """Stop giving new tasks to agents until they are resumed, even if they restart. Their current tasks continue.

    This needs a scheduler, so it has no effect in stage 1, where the agent takes tasks from the queue itself.

    \b
    Examples:
      dts agent drain agent-2
      until [ "$(dts agent list | awk '$1 == "agent-2" {print $3}')" = 0 ]; do sleep 1; done

    \b
    Exit codes: 0 drained · 3 no such agent was ever here · 5 no server
    """
    _each(ctx, redis_url, agents, lambda connection, one: connection.tasks.drain(one, BY), "drained")


@agent.command(short_help="Give new tasks to drained agents again.")
@click.argument("agents", metavar="ID...", nargs=-1, required=True)
@tasks_option
@click.pass_context
def resume(ctx: click.Context, agents: Sequence[str], redis_url: str | None) -> None:
    """Give new tasks again to agents that are drained or quarantined.

    \b
    Example:
      dts agent resume agent-2

    \b
    Exit codes: 0 resumed · 3 no such agent was ever here · 5 no server
    """
    _each(ctx, redis_url, agents, lambda connection, one: connection.tasks.resume(one, BY), "resumed")


def _each(
    ctx: click.Context,
    redis_url: str | None,
    agents: Sequence[str],
    ask: Callable[[TaskConnection, str], Answer],
    done: str,
) -> None:
    from dts_tools.cli.connection import open_tasks

    with open_tasks(ctx, redis_url) as connection:
        answers = [ask(connection, one) for one in agents]
    words = {"OK": done, "SAME": f"{done} before", "NOT_FOUND": "not found"}
    print_table(("agent", "answer"), zip(agents, (words[answer] for answer in answers), strict=True))
    ctx.exit(ExitCode.NOT_FOUND if "NOT_FOUND" in answers else ExitCode.OK)

"""Groups of commands that understand the words in words.py, and help that begins with what matters."""

from collections.abc import Sequence
from copy import copy
from typing import Any

import click

from dts_tools.cli.linux_only import check_platform
from dts_tools.cli.words import ADVICE, BORROWED, meanings


class Group(click.Group):
    """Also finds a command by an alias. For an unknown word, it names the command that was probably meant."""

    group_class = type

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        name, command = self.find(ctx, args[0])
        if ctx.resilient_parsing:
            return name, command, args[1:]
        if not command:
            ctx.fail(f"Unknown command {args[0]!r}. {self._advice(ctx, args)}")
        check_platform([*ctx.command_path.split()[1:], name, *args[1:]])
        # `dts jobs` is `dts job list`.
        lists = len(args) == 1 and name != args[0] and isinstance(command, Group) and command.find(ctx, "list")[1]
        return name, command, ["list"] if lists else args[1:]

    def add_copy(self, command: click.Command, name: str, short_help: str) -> click.Command:
        """Offer a command under a second name, by which it can tell what to do."""
        second = copy(command)
        second.name, second.short_help = name, short_help
        self.add_command(second)
        return second

    def find(self, ctx: click.Context, word: str) -> tuple[str, click.Command | None]:
        """Return the command that a word stands for, with its own name."""
        for name in meanings(word):
            owner = _root(ctx) if name in BORROWED.get(str(self.name), "").split() else self
            if command := owner.get_command(ctx, name):
                return name, command
            if f"{self.name} {name}" in ADVICE:
                break
        return word, None

    def _advice(self, ctx: click.Context, args: Sequence[str]) -> str:
        from difflib import get_close_matches

        if self.name == "dts" and (meant := command_meant(ctx, args[1:], args[0])):
            return meant
        if advice := next(filter(None, (ADVICE.get(f"{self.name} {name}") for name in meanings(args[0]))), ""):
            return advice
        names = [*self.list_commands(ctx), *BORROWED.get(str(self.name), "").split()]
        if inside := [path for name in names if (path := _path(ctx, self, name, args[0]))]:
            return f"Did you mean {' or '.join(f'`{ctx.command_path} {path}`' for path in inside)}?"
        if near := get_close_matches(args[0], names, n=1, cutoff=0.7):
            return f"Did you mean {near[0]!r}?"
        return "`dts help` lists all commands." if self.name == "dts" else f"Choose one of: {', '.join(names)}."


class ManyOptions(click.Command):
    """A command whose help lists the `common` options first."""

    def __init__(self, *args: Any, common: Sequence[str], **named: Any) -> None:
        super().__init__(*args, **named)
        self._common = common

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        options = (param for param in self.get_params(ctx) if isinstance(param, click.Option))
        rows = {option.name: row for option in options if (row := option.get_help_record(ctx))}
        with formatter.section("Common options"):
            formatter.write_dl([rows.pop(name) for name in self._common])
        with formatter.section("More options"):
            formatter.write_dl(list(rows.values()))


def command_meant(ctx: click.Context, args: Sequence[str], verb: str = "") -> str:
    """Return advice if the first argument is a word of dts, as in `dts list jobs` or `dts run view`; otherwise ''."""
    verb, word = verb or str(ctx.command.name), args[0] if args else "-"
    if verb == "run":
        path = _path(ctx, _root(ctx), "task", word).removeprefix("task ")
    else:
        path = _path(ctx, _root(ctx), word, "list" if verb == "get" and len(args) == 1 else verb)
    return f"Use `dts {path}`." if path else ""


def _path(ctx: click.Context, parent: Group, noun: str, verb: str) -> str:
    """Return the real names, like "job list" for jobs and ls; '' if there is no such command."""
    noun, group = parent.find(ctx, noun)
    verb, command = group.find(ctx, verb) if isinstance(group, Group) else ("", None)
    return f"{noun} {verb}" if command else ""


def _root(ctx: click.Context) -> Group:
    root = ctx.find_root().command
    return root if isinstance(root, Group) and root.name == "dts" else Group()

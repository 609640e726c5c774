"""Asks the user before a command does something that can't be undone."""

import sys

import click


def confirm(question: str, declined: str, advice: str, *, may_ask: bool = True) -> None:
    """Raise UsageError with `declined` unless the user agrees. If nobody can be asked, it also has the `advice`."""
    if not (may_ask and sys.stdin.isatty()):
        raise click.UsageError(f"{declined} {advice}")
    if not click.confirm(question, err=True):
        raise click.UsageError(declined)

"""What `dts schedule import` does about the passwords in a crontab. It neither stores nor prints one."""

import shlex
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

import click

from dts_tools.cli.context_keys import PROJECT
from dts_tools.output.console import print_note
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from dts_tools.crontab.parsing import CrontabEntry
    from dts_tools.crontab.passwords import Passwords
    from dts_tools.crontab.plan import ImportPlan

SAVED = "crontab.txt"


def with_secrets(entries: Sequence[CrontabEntry], passwords: Passwords, chosen: Sequence[str]) -> list[CrontabEntry]:
    """Return the entries with secrets for the variables that --secret names."""
    known = sorted({one.variable for one in passwords.found})
    if unknown := [name for name in chosen if name not in known]:
        others = f" Passwords were found in {', '.join(known)}." if known else ""
        raise click.UsageError(f"--secret: no job of this crontab has the variable {unknown[0]}.{others}")
    return [
        replace(entry, schedule=passwords.as_secrets(entry.schedule, chosen)) if entry.schedule and chosen else entry
        for entry in entries
    ]


def refuse_passwords(ctx: click.Context, plan: ImportPlan, passwords: Passwords) -> None:
    """Exit if passwords would stay in the schedules, and print the commands that turn them into secrets."""
    chosen = ctx.params["secrets"]
    ids = {step.line: step.schedule_id for step in plan.steps if step.action != "refuse"}
    left = passwords.unsettled({*chosen, *ctx.params["not_secrets"]}, ids)
    if not left:
        return
    names = list(dict.fromkeys(one.variable for one in left))
    print_note(f"Nothing was imported, because these values look like passwords: {', '.join(names)}.")
    print_note(
        "Only a job can have a secret for itself. To turn the lines into jobs and the passwords into secrets, run this "
        "as an admin of a `dts server`. Each `set` asks for the value:"
    )
    if getattr(ctx.params["crontab"], "name", "<stdin>") == "<stdin>":
        print_note(f"  # First save this crontab as {SAVED}, for example with: crontab -l > {SAVED}")
    for one in left:
        jobs = " ".join(f"--job {ids[line]}" for line in one.lines if line in ids)
        print_note(f"  dts secret set {one.secret} {jobs}    # {one.variable}")
    again = shlex.join([*_command(ctx), *(word for name in (*chosen, *names) for word in ("--secret", name))])
    print_note(f"  {again} > {passwords.prefix}-jobs.yaml")
    print_note(f"  dts apply {passwords.prefix}-jobs.yaml --take-over")
    print_note("If a value is not confidential, repeat the import with --not-secret VARIABLE.")
    ctx.exit(ExitCode.USAGE)


def _command(ctx: click.Context) -> list[str]:
    """Return this import again, so that it prints jobs. --redis is left out: it may have a password."""
    given = ctx.params
    name = str(getattr(given["crontab"], "name", "<stdin>"))
    words = ["dts", "schedule", "import", SAVED if name == "<stdin>" else name]
    for option in ("timezone", "prefix", "source"):
        words += [f"--{option}", given[option]] if given[option] else []
    words += ["--project", ctx.meta[PROJECT]] if ctx.meta.get(PROJECT) else []
    for key, value in dict(given["labels"]).items():
        words += ["--label", f"{key}={value}"]
    words += {True: ["--system"], False: ["--user"]}.get(given["system"], [])
    words += {True: ["--keep-users"], False: ["--drop-users"]}.get(given["keep_users"], [])
    words += [] if given["max_runs"] is None else ["--max-runs", str(given["max_runs"])]
    words += [word for name in given["not_secrets"] for word in ("--not-secret", name)]
    return [*words, "--replace", "--dry-run", "--jobs"]

"""`dts secret set`, `allow`, `list`, `remove`, `rotate-key` and `new-key`."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import click

from dts_tools.cli.errors import NotFound, Refused
from dts_tools.cli.groups import Group
from dts_tools.cli.options import LabelType, json_option, tasks_option
from dts_tools.output.console import print_json, print_line, print_note, print_table

_ACCESS = (
    click.option("--job", "jobs", metavar="PATTERN", multiple=True, help="These jobs may use it (repeatable)."),
    click.option("--any-task", is_flag=True, help="Every task may use it, so every operator can read it."),
    click.option("--nothing", is_flag=True, help="No job or task may use it."),
    click.option(
        "--label",
        "labels",
        type=LabelType(),
        multiple=True,
        help="Only agents with this label get the secret (repeatable).",
    ),
    click.option("--any-agent", is_flag=True, help="Agents get the secret whatever their labels are."),
)


def _access_options(command: Callable[..., Any]) -> Callable[..., Any]:
    for option in reversed(_ACCESS):
        command = option(command)
    return command


@click.group(cls=Group, short_help="Store passwords and keys for tasks.")
def secret() -> None:
    """Store passwords and keys, encrypted. A task names them in `secrets` or `secretFiles`, and gets their values when
    it starts. No command shows a value. All but `list` and `new-key` need the role admin.

    \b
    Examples:
      dts secret add reports-db --job 'report*'
      dts secret list
    """


@secret.command("set", short_help="Change the value of a secret, or add it.")
@click.argument("name")
@click.argument("more", nargs=-1, metavar="")
@_access_options
@click.option("--keep-newline", is_flag=True, help="Keep the newline at the end of a single line.")
@click.option("--trim", is_flag=True, help="Remove blanks around the value; end each of several lines with LF.")
@json_option
@tasks_option
def set_secret(
    name: str,
    more: tuple[str, ...],
    keep_newline: bool,
    trim: bool,
    redis_url: str | None,
    as_json: bool,
    **options: Any,
) -> None:
    """Store a password, key or other secret value under NAME.

    Use this when a task needs a password that should not appear in its command or in a job's file. The value is read
    from a prompt or from standard input, and can be UTF-8 text of up to 64 KiB.

    \b
    Examples:
      dts secret add reports-db --job 'report*' --label role=db
      dts secret set deploy-key --job release < id_ed25519

    No task can use a new secret until you allow it with --job or --any-task.

    `dts secret add` refuses a name that already exists. `dts secret set` replaces the value, and keeps the settings
    that you don't give again.

    If the value is a single line, the newline at its end is removed. A value of several lines, like a private key, is
    stored unchanged. You get a warning about spaces and line endings that often make a value unusable, and --trim
    corrects them.

    \b
    Exit codes: 0 stored · 2 the name or value is invalid, or the API has no TLS · 4 not allowed, or no key file,
    or it exists · 5 no server
    """
    from dts_client.secrets import check_confidential
    from stage5_ops.access.secrets.flaws import FINAL_NEWLINE
    from stage5_ops.access.secrets.terminal import checked_name, open_secrets, read_value

    if trim and keep_newline:
        raise click.UsageError("--trim and --keep-newline can't be combined.")
    name, access = checked_name(name, more), _access(**options)
    with open_secrets(redis_url) as secrets:
        check_confidential(secrets.http)
        if click.get_current_context().command is add and any(known["name"] == name for known in secrets.secrets()):
            raise Refused(f"the secret {name} exists. `dts secret set {name}` replaces its value")
        stored = secrets.put_secret(name, read_value(name, keep_newline=keep_newline, trim=trim), **access)
    _print_stored(stored, as_json=as_json, intended=FINAL_NEWLINE if keep_newline else "")


add = secret.add_copy(set_secret, "add", "Add a secret, from a prompt or standard input.")


@secret.command(short_help="Change who may use a secret.")
@click.argument("name")
@_access_options
@json_option
@tasks_option
def allow(name: str, redis_url: str | None, as_json: bool, **options: Any) -> None:
    """Change who may use the secret NAME. Its value stays. --job replaces the earlier jobs, and --label the earlier
    labels. The change applies to every task that has not started yet.

    \b
    Examples:
      dts secret allow reports-db --job 'report*' --job backup
      dts secret allow reports-db --any-agent

    \b
    Exit codes: 0 changed · 2 wrong usage · 3 there is no such secret · 4 not allowed · 5 no server
    """
    from stage5_ops.access.secrets.terminal import checked_name, open_secrets

    if not (access := _access(**options)):
        raise click.UsageError("nothing to change: give --job, --any-task, --nothing, --label or --any-agent.")
    with open_secrets(redis_url) as secrets:
        _print_stored(secrets.put_secret(checked_name(name), **access), as_json=as_json)


@secret.command("list", short_help="List the secrets, without their values.")
@json_option
@tasks_option
def list_secrets(redis_url: str | None, as_json: bool) -> None:
    """List the secrets. In a pipe the columns are: name, who may use it, agents, version, last used, changed, by.

    \b
    Examples:
      dts secret list

    \b
    Exit codes: 0 listed · 4 not allowed · 5 no server
    """
    from stage5_ops.access.secrets.terminal import agents, open_secrets, users

    with open_secrets(redis_url) as secrets:
        found = secrets.secrets()
    if as_json:
        print_json({"secrets": found})
        return
    if not found:
        print_note("There are no secrets yet. Create one: dts secret set NAME --job JOB")
        return
    rows = (
        (one["name"], users(one), agents(one), str(one["version"]), one["lastUsedAt"] or "never", *_changed(one))
        for one in found
    )
    print_table(
        ("name", "for", "agents", "version", "last used", "changed", "by"),
        rows,
        optional=["agents", "last used", "version", "changed", "by"],
    )
    if locked := [one for one in found if one["keyMissingOn"]]:
        managers = ", ".join(sorted({manager for one in locked for manager in one["keyMissingOn"]}))
        print_note(
            f"Warning: the key file of {managers} lacks the keys of {', '.join(one['name'] for one in locked)}. "
            "Put the file back, or set these secrets again. `dts docs secrets` explains both."
        )


@secret.command(short_help="Remove a secret.")
@click.argument("name")
@click.option("--force", is_flag=True, help="Remove it even if something needs it.")
@click.option("--dry-run", is_flag=True, help="Only show what the removal would do, or why it would be refused.")
@json_option
@tasks_option
def remove(name: str, force: bool, dry_run: bool, redis_url: str | None, as_json: bool) -> None:
    """Remove the secret NAME for good. If jobs, workflows, schedules or waiting tasks need it, they are named, and it
    stays without --force.

    \b
    Examples:
      dts secret remove reports-db

    \b
    Exit codes: 0 removed · 3 there is no such secret · 4 it is in use, or not allowed · 5 no server
    """
    from stage5_ops.access.secrets.documents import named_dependents
    from stage5_ops.access.secrets.terminal import checked_name, open_secrets

    with open_secrets(redis_url) as secrets:
        removed = secrets.remove_secret(checked_name(name), force=force, dry_run=dry_run)
    if removed is None:
        raise NotFound(f"there is no secret {name!r}; `dts secret list` shows all")
    if as_json:
        print_json(removed)
        return
    click.echo(f"{name}\t{'can be removed' if dry_run else 'removed'}")
    for kind, names in named_dependents(removed).items():
        if kind != "projects":
            print_note(f"These {kind} still use it, and fail without it: {names}")
    for project in removed.get("projects", ()):
        print_note(f"Messages of the project {project} can't be sent to it from now on.")


@secret.command("rotate-key", short_help="Encrypt all secrets with a new key.")
@json_option
@tasks_option
def rotate_key(redis_url: str | None, as_json: bool) -> None:
    """Add a key to the task-managers' key file, and encrypt all secrets with it. The system keeps running.

    It waits until every task-manager has the new key. If it is interrupted, run it again. Old keys stay in the file,
    because old backups need them.

    \b
    Examples:
      dts secret rotate-key

    \b
    Exit codes: 0 done · 1 some task-managers need the new key file · 4 not allowed, or no key file · 5 no server
    """
    from stage5_ops.access.secrets.terminal import open_secrets

    with open_secrets(redis_url) as secrets:
        state = secrets.rotate_secret_key()
    if as_json:
        print_json(state)
    elif state["state"] == "done":
        print_line(f"Secrets are encrypted with the key {state['key']} now.")
        print_note("Save a new copy of the key file. The old keys stay in it, because old backups need them.")
        if state["lack"]:
            print_note(f"These servers lack the key, and will fetch it when they return: {', '.join(state['lack'])}")
        if state["unreadable"]:
            print_note(f"These can't be decrypted; set them again: {', '.join(state['unreadable'])}")
    else:
        have, lack = ", ".join(state["have"]), ", ".join(state["lack"])
        print_line(f"Not finished: the new key {state['key']} is on {have}, but not on {lack}. All secrets still work.")
        print_note("The servers of a cluster fetch it themselves: start them or read their logs, then run this again.")
        print_note("Without a cluster, copy the key file there, then run this again. With `dts server`, on each:")
        print_note("  ssh SERVER_WITH_THE_KEY dts server keys export | dts server keys import")
    click.get_current_context().exit(0 if state["state"] == "done" else 1)


@secret.command("new-key", short_help="Make a key file, or add a key to one.")
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False, readable=False))
@json_option
def new_key(file: Path, as_json: bool) -> None:
    """Add a new key to FILE, which is created if necessary. `dts server` makes its own file; other installations name
    theirs in DTS_SECRET_KEYS of all task-managers. Keys that are in FILE stay.

    \b
    Examples:
      dts secret new-key secret-keys

    \b
    Exit codes: 0 added · 2 FILE can't be written, or is not a key file
    """
    from stage5_ops.access.secrets import key_file

    keys = key_file.add_keys(file, lambda found: [key_file.new_key(found)])
    if as_json:
        print_json({"file": str(file), "key": keys[-1].id, "keys": [one.id for one in keys]})
        return
    print_line(f"Added the key {keys[-1].id} to {file}.")
    then = "then run `dts secret rotate-key`" if len(keys) > 1 else "and name it in DTS_SECRET_KEYS"
    print_note(f"Give this file to all task-managers, {then}. Keep a copy apart from your backups.")


COMMANDS = [secret]


def _access(
    jobs: tuple[str, ...], any_task: bool, nothing: bool, labels: tuple[tuple[str, str], ...], any_agent: bool
) -> dict[str, Any]:
    """Return the arguments for `put_secret`."""
    if bool(jobs) + any_task + nothing > 1:
        raise click.UsageError("give only one of --job, --any-task and --nothing.")
    if labels and any_agent:
        raise click.UsageError("--label and --any-agent can't be combined.")
    if len(dict(labels)) < len(set(labels)):
        raise click.UsageError("--label names one label with two values, and no agent can have both.")
    tasks = {"jobs": jobs, "any_task": any_task} if jobs or any_task or nothing else {}
    return tasks | ({"labels": dict(labels)} if labels or any_agent else {})


def _changed(listed: Mapping[str, Any]) -> tuple[str, str]:
    return listed["updatedAt"], listed["updatedBy"]


def _print_stored(stored: Mapping[str, Any], *, as_json: bool, intended: str = "") -> None:
    from stage5_ops.access.secrets.terminal import agents, users

    name = stored["name"]
    if as_json:
        print_json(stored)
    elif stored["anyTask"] or stored["jobs"]:
        where = f", on agents with {agents(stored)}" if stored["labels"] else ""
        print_line(f"{name} (version {stored['version']}) may be used by {users(stored)}{where}.")
    elif projects := stored.get("projects"):
        print_line(f"{name} (version {stored['version']}) is the receiver of the project {projects[0]}.")
    else:
        print_line(f"{name} (version {stored['version']}) is stored, but no job or task may use it.")
        print_note(f"To allow that: dts secret allow {name} --job JOB")
    for mistake in stored.get("warnings", ()):
        if mistake["kind"] != intended:
            print_note(f"Warning: {mistake['message']}")

"""`dts backup`, `dts restore` and `dts server resume`."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from common.domain.status import Answer
from dts_tools.cli.errors import CommandError, Refused
from dts_tools.cli.options import json_option, server_option
from dts_tools.output.console import print_json, print_line, print_note, print_table, waiting
from stage5_ops.base.data_option import data_option
from stage5_ops.base.target_option import open_target

if TYPE_CHECKING:
    from stage5_ops.base.target import Target
    from stage5_ops.hosting.backup.file import Manifest
    from stage5_ops.hosting.backup.reports import Report

file_argument = click.argument("file", type=click.Path(path_type=Path, readable=False, allow_dash=True))


@click.command(short_help="Write a backup of a running system.")
@file_argument
@data_option
@click.option(
    "--with-keys/--without-keys",
    default=True,
    help="Whether to include the secret keys, which a restore needs to read secrets.  [default: with]",
)
@click.option("--without-archive", is_flag=True, help="Leave the archive out, because you back it up by other means.")
@click.option("--allow-missing", is_flag=True, help="Exit with 0 even if the archive has lost output or files.")
@click.option("--force", is_flag=True, help="Replace FILE if it exists.")
@json_option
@server_option
@click.pass_context
def backup(
    ctx: click.Context,
    file: Path,
    data: Path | None,
    with_keys: bool,
    without_archive: bool,
    force: bool,
    as_json: bool,
    redis_url: str | None,
    allow_missing: bool = False,
) -> None:
    """Write a backup of everything that dts has stored to FILE.

    Run this regularly, and before an upgrade. The backup shows the data as it was at one moment, and dts keeps working
    while it is written. `dts restore` reads it back.

    \b
    Examples:
      dts backup dts-$(date +%F).backup
      dts backup dts.backup --data /srv/dts --force

    The command backs up the first of these that applies: the data directory in --data, the Redis in DTS_REDIS_URL, the
    Redis of `dts up`, or the default data directory. It includes the archive of finished tasks, from the data directory
    or from DTS_ARCHIVE_URL and DTS_ARCHIVE_FILES.

    FILE contains the commands, environment variables, output and files of tasks, and the secret keys from the data
    directory and from DTS_SECRET_KEYS. Whoever has it can read your secrets, so it is created readable only by you.

    A backup needs as much free memory as Redis uses, and disk space for a snapshot next to FILE. If the command is
    killed, delete the hidden .partial file that it leaves there. With an external Redis, the Redis user should have the
    permissions +sync and +replconf.

    \b
    Exit codes: 0 written · 1 written, but files or keys are missing · 2 not written · 4 FILE exists · 5 no server
    """
    from stage5_ops.access.secrets.server import unreadable_secrets
    from stage5_ops.base.kept_untrusted import read_untrusted
    from stage5_ops.hosting.backup.archive.choice import archive_to_save
    from stage5_ops.hosting.backup.reports import saved_report
    from stage5_ops.hosting.backup.saving import save
    from stage5_ops.hosting.backup.secret_keys import keys_of_secrets, keys_to_save

    _refuse_dash(file)
    with _exit_codes(), open_target(ctx, data, redis_url) as target, waiting("connecting …") as progress:
        secret_keys = keys_to_save(target.directory, target.settings.secret_keys) if with_keys else {}
        untrusted = read_untrusted(target.directory.path) if target.directory else None
        with archive_to_save(target, without=without_archive) as archived:
            saved = save(
                target.store,
                file,
                progress,
                secret_keys=secret_keys,
                replace=force,
                archived=archived,
                untrusted=untrusted,
            )
        locked = unreadable_secrets(target.store, keys_of_secrets(secret_keys))
    _print(saved_report(file, target, saved, list(secret_keys), locked), as_json=as_json)
    if locked and with_keys:
        raise CommandError(_lacks_keys(file, locked, has_directory=bool(target.directory)))
    if saved.manifest.archive and saved.manifest.archive.missing and not allow_missing:
        raise CommandError(
            f"{file} can be restored, but lacks output or files of tasks. Put them back into the archive; if you "
            "have set DTS_ARCHIVE_FILES, check that the server has the same value. "
            "If they are lost for good, add --allow-missing"
        )


@click.command(short_help="Restore a backup into a new directory or an empty Redis.")
@file_argument
@data_option
@click.option("--check", is_flag=True, help="Only check FILE, and show what it contains.")
@click.option(
    "--without-archive", is_flag=True, help="Restore only Redis, and keep using the archive that it had before."
)
@json_option
@server_option
@click.pass_context
def restore(
    ctx: click.Context,
    file: Path,
    data: Path | None,
    check: bool,
    without_archive: bool,
    as_json: bool,
    redis_url: str | None,
) -> None:
    """Restore a FILE that `dts backup` wrote.

    Use this after you have lost the server's data, or to move dts to another machine. It restores into the new data
    directory in --data, or into the empty Redis in DTS_REDIS_URL. If you give neither, it creates the default data
    directory. With both --redis-url and --data, the store goes into that Redis, and the keys and the archive into the
    directory.

    \b
    Examples:
      dts restore dts.backup --data /srv/dts-restored
      DTS_REDIS_URL=redis://redis-1.internal dts restore dts.backup
      dts restore dts.backup --redis-url redis://redis-1.internal --data /srv/dts-restored
      dts restore dts.backup --check

    If FILE is damaged or the target already has data, the command refuses before it writes anything. If a restore is
    interrupted, run it again.

    If DTS_ARCHIVE_URL and DTS_ARCHIVE_FILES are set, the archive of finished tasks is restored there, and both must be
    empty. Otherwise it is restored into the data directory.

    The restored system starts no tasks or schedules and sends no notifications until you run `dts server resume`, so
    you can inspect it first.

    \b
    Exit codes: 0 restored · 1 FILE is damaged or no backup · 2 wrong usage · 4 the target has data · 5 no server
    """
    from stage5_ops.access.secrets.server import secrets_without_key
    from stage5_ops.automation.open_work.restore import doubt_undone_work
    from stage5_ops.base.data_directory import SECRET_KEYS
    from stage5_ops.base.kept_untrusted import save_untrusted
    from stage5_ops.hosting.backup.archive.choice import archive_to_restore
    from stage5_ops.hosting.backup.contents import check_contents
    from stage5_ops.hosting.backup.file import open_backup
    from stage5_ops.hosting.backup.reports import awaited_agents, checked_report, restored_report
    from stage5_ops.hosting.backup.restoring import Restore
    from stage5_ops.hosting.backup.secret_keys import check_secret_keys, write_secret_keys
    from stage5_ops.hosting.backup.store.hold import BY

    _refuse_dash(file)
    with _exit_codes(), waiting("checking the file …") as progress, open_backup(file, progress) as found:
        check_contents(found, progress, archive=not without_archive)
        secret_keys = found.secret_keys()
        if not check:
            with (
                open_target(ctx, data, redis_url, create=True) as target,
                archive_to_restore(target, found.manifest, progress, without=without_archive) as archive,
            ):
                work = Restore(found, target.store, target.client, progress, archive)
                if target.directory:
                    check_secret_keys(target.directory, secret_keys)
                work.begin(target.name)
                with _noting_interruption():
                    _raise_format(target, found.manifest)
                    work.write()
                    if target.directory:
                        write_secret_keys(target.directory, secret_keys)
                        if found.manifest.untrusted:
                            save_untrusted(target.directory.path, found.manifest.untrusted)
                    _audit(target, "system.restore", found.manifest.created_at)
                    restored = work.finish()
                doubt_undone_work(target.store, BY)
                own = target.directory.keys / SECRET_KEYS if target.directory else None
                locked = secrets_without_key(target.store, target.settings.secret_keys or own)
                awaited = awaited_agents(target.store)
    if check:
        _print(checked_report(file, found.manifest, list(secret_keys)), as_json=as_json)
    else:
        _print(restored_report(target, found.manifest, restored, list(secret_keys), locked), as_json=as_json)
        for note in () if as_json else awaited:
            print_note(note)


@click.command(short_help="Let a restored system start its work.")
@json_option
@data_option
@server_option
@click.pass_context
def resume(ctx: click.Context, data: Path | None, as_json: bool, redis_url: str | None) -> None:
    """Let a system that was restored from a backup start tasks, schedules and notifications.

    Stop the old system first, with all its agents; otherwise both run the same tasks. Tasks that were unfinished at
    the time of the backup run again, unless you cancel them before.

    The old system may have done the days that were due since the backup. For jobs whose days count, dts lists them as
    unknown, and does not start them.

    \b
    Examples:
      dts server resume
      dts server resume --data /srv/dts-restored

    \b
    Exit codes: 0 resumed, or it was not on hold · 4 the restore has not finished · 5 no server
    """
    from stage5_ops.automation.open_work.restore import mark_unknown_days
    from stage5_ops.automation.open_work.terminal import note_unknown_days
    from stage5_ops.hosting.backup.reports import awaited_agents
    from stage5_ops.hosting.backup.store.hold import BY, HoldControl

    with open_target(ctx, data, redis_url) as target:
        awaited = awaited_agents(target.store)
        hold = target.store.hold()
        unknown = []
        if hold and hold.complete:
            _refuse_earlier_format(target)
            unknown = mark_unknown_days(target.store, BY)
        answer = HoldControl(target.store).resume()
        if answer is Answer.STALE_STATE:
            raise Refused(
                f"the restore into {target.name} has not finished, so data is missing. "
                "Stop dts there, and run `dts restore` again"
            )
        if answer is Answer.OK:
            _audit(target, "system.resume", hold.backup_at if hold else "")
    if as_json:
        print_json({"resumed": answer is Answer.OK, "target": target.name, **({"unknown": unknown} if unknown else {})})
    elif answer is Answer.OK:
        print_note(f"Resumed {target.name}: tasks, schedules and notifications can start.")
        for note in awaited:
            print_note(note)
        note_unknown_days(unknown)
    else:
        print_note(f"{target.name} is not on hold; nothing was changed.")


def _audit(target: Target, verb: str, backup_at: str) -> None:
    """Add an entry to the audit log. A backup is identified by its time."""
    from common.clock import SystemClock
    from dts_tools.cli.connection import Backend, record_audit

    record_audit(Backend(target.store, target.store.redis, SystemClock()), verb, [backup_at or "unknown"])


def _print(report: Report, *, as_json: bool) -> None:
    if as_json:
        print_json(report.document)
        return
    for line in report.lines:
        print_line(line)
    if report.tasks:
        print_table(("id", "status", "agent", "name"), report.tasks, elastic=["name"])
    for note in report.notes:
        print_note(note)


def _raise_format(target: Target, manifest: Manifest) -> None:
    """Keep the versions that can't serve the backup's data away from the data directory."""
    from stage5_ops.base.data_directory import PROJECTS_FORMAT

    if target.directory and manifest.archive_id:
        target.directory.record_archive(target.settings if target.settings.archive_url else None)
    if target.directory and manifest.projects:
        target.directory.update(format=PROJECTS_FORMAT)


def _refuse_earlier_format(target: Target) -> None:
    from common.features.upgrades.formats import FORMAT, read_format

    if read_format(target.store.redis, target.store.keys) < FORMAT:
        raise Refused(
            f"an earlier release has restored {target.name}, and it is not migrated yet. Start the server of this "
            "release, which migrates it and keeps the hold, and then run this command again"
        )


def _lacks_keys(file: Path, locked: Sequence[str], *, has_directory: bool) -> str:
    names = ", ".join(locked[:5]) + (", …" if locked[5:] else "")
    advice = "Set" if has_directory else "Give the server's data directory with --data, or set"
    return (
        f"{file} can be restored, but lacks the key of these secrets: {names}. {advice} DTS_SECRET_KEYS to a key file "
        "that has it, and that this user can read. If that key is lost, set each secret again with "
        "`dts secret set NAME`. If you keep a copy of the key file yourself, add --without-keys"
    )


def _refuse_dash(file: Path) -> None:
    if str(file) == "-":
        raise click.UsageError("a backup can't go through a pipe; name a file.")


@contextmanager
def _exit_codes() -> Iterator[None]:
    from stage5_ops.hosting.backup.errors import BadBackup, TargetInUse

    try:
        yield
    except TargetInUse as error:
        raise Refused(str(error)) from error
    except BadBackup as error:
        raise CommandError(str(error)) from error


@contextmanager
def _noting_interruption() -> Iterator[None]:
    try:
        yield
    except BaseException:
        print_note("The restore has not finished, and the target starts nothing. Run the same command again.")
        raise


COMMANDS = [backup, restore]

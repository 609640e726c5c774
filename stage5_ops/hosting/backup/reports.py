"""What `dts backup` and `dts restore` print."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from common.domain.status import IN_PROGRESS, Status
from common.domain.task import Task
from common.store.tasks import TaskStore
from common.text.formatting import plural
from stage5_ops.base.data_directory import SECRET_KEYS, DataDirectory
from stage5_ops.base.image import in_image, on_host
from stage5_ops.base.store.leases import StoredLease
from stage5_ops.base.target import Target
from stage5_ops.hosting.backup.file import ArchiveContents, Manifest
from stage5_ops.hosting.backup.restoring import Restored
from stage5_ops.hosting.backup.saving import Saved

SHOWN = 20
"""How many unfinished tasks to print without --json."""
SECRETS = "secret keys (the CA's key, the RPC secret, the keys that encrypt secrets)"


@dataclass(frozen=True, slots=True)
class Report:
    """A result for --json, and the same as lines, rows of tasks, and notes for stderr."""

    document: dict[str, Any]
    lines: Sequence[str]
    tasks: Sequence[Sequence[str]] = ()
    notes: Sequence[str] = ()


def saved_report(file: Path, target: Target, saved: Saved, secret_keys: Sequence[str], locked: Sequence[str]) -> Report:
    """Describe what a new backup contains, and what it lacks. It has no key for the `locked` secrets."""
    size = file.stat().st_size
    lines = [f"Backed up {target.name} to {file} ({size:,} bytes): {_contents(saved.manifest)}."]
    lines += _archive_lines(saved.manifest)
    if secret_keys and locked:
        lines.append("It contains secret keys, but not all that its secrets need. Keep it as safe as the server.")
    elif secret_keys:
        kinds = SECRETS if target.directory else "keys that encrypt secrets, from DTS_SECRET_KEYS"
        lines.append(f"It contains the {kinds}. Keep it as safe as the server itself.")
    elif target.directory:
        lines.append(f"The {SECRETS} are left out.")
        lines.append("After a restore without them, agents that trust the server's own CA must join again.")
    else:
        lines.append("Settings and secret keys are not in Redis, so they are left out. Keep a copy of them, too.")
    if locked:
        lines.append(
            f"It has {plural(len(locked), 'secret')}, encrypted. Without a copy of their key file, you have to set the "
            "values again after a restore."
        )
    if saved.paused:
        lines.append(f"Redis copied the keys in one step, while its other clients waited, because {saved.paused}.")
    if saved.foreign:
        lines.append(f"Left out: {plural(saved.foreign, 'key')} of other programs, namespaces or missing plug-ins.")
    notes = [f"Warning: this worked only because nothing changed meanwhile: {saved.no_snapshot}."]
    more = {"file": str(file), "bytes": size, "source": target.name, "foreignKeys": saved.foreign}
    more["secretsWithoutKey"] = list(locked)
    document = _document(saved.manifest, secret_keys) | more | {"snapshot": not saved.no_snapshot}
    return Report(document, lines, notes=notes if saved.no_snapshot else ())


def checked_report(file: Path, manifest: Manifest, secret_keys: Sequence[str]) -> Report:
    """Describe what an intact backup contains."""
    keys = f"{'with' if secret_keys else 'without'} secret keys"
    line = f"{file} is intact. It is from {manifest.created_at}: {_contents(manifest)}, {keys}."
    return Report(_document(manifest, secret_keys) | {"file": str(file)}, [line, *_archive_lines(manifest)])


def restored_report(
    target: Target, manifest: Manifest, restored: Restored, secret_keys: Sequence[str], locked: Sequence[str] = ()
) -> Report:
    """Describe what was restored, which tasks were unfinished, and the next steps. `locked` secrets lack their key."""
    lines = [f"Restored the backup of {manifest.created_at} into {target.name}: {_contents(manifest)}."]
    lines += _archive_lines(manifest) if restored.archive else _unrestored_archive_lines(target, manifest)
    if restored.updates:
        lines.append(f"Stored {plural(restored.updates, 'message')} with results and output that had waited.")
    if manifest.namespace != target.settings.namespace:
        lines.append(f"The namespace was {manifest.namespace!r}, and is {target.settings.namespace!r} now.")
    if target.directory and not secret_keys:
        lines.append("The backup has no secret keys, so the server makes new ones. Clients of its CA log in again.")
        lines.append(
            "Agents that trust its old CA must join again. Start the server with its old --listen and --name, and run "
            f"`dts agent token{target.option}`. "
            "Stop each agent, and run the printed command on its machine. They keep their names and labels."
        )
    elif secret_keys and not target.directory:
        lines.append("Its secret keys were not restored, because they don't belong in Redis: `dts docs backup#restore`")
    if manifest.untrusted:
        kept = "The new directory keeps that" if target.directory else "Start each new server with that option, too"
        lines.append(f"The server ran with `--untrusted {manifest.untrusted}`. {kept}.")
    if locked:
        location = target.directory.keys / SECRET_KEYS if target.directory else "DTS_SECRET_KEYS of the task-managers"
        lines.append(
            f"These secrets need their key file, which belongs in {location}: {', '.join(locked)}. "
            "If it is lost, set each one again: dts secret set NAME"
        )
    begun, waiting = sum(restored.counts[status] for status in IN_PROGRESS), restored.counts[Status.PENDING]
    if begun + waiting:
        first = f" The first {SHOWN}:" if begun + waiting > SHOWN else ""
        lines.append(f"Unfinished: {begun:,} with agents, {waiting:,} waiting. They may have run since then.{first}")
    else:
        lines.append("No task was unfinished.")
    rows = [(task.task_id, task.status, task.agent, task.spec.name) for task in restored.unfinished[:SHOWN]]
    machines = sorted(restored.machines.items())
    notes = [
        "Tokens and agents that were revoked after the backup have access again, until you revoke them again.",
        "Run numbers continue from the backup, so a new run can have the same name (JOB#8) as a run that is lost.",
        "Open work may have been done since the backup, so its days are unknown, and run only if you choose them.",
        "  Before you resume, look at `dts retry --open`, and close what was done: dts job close RUN --note TEXT",
        "Jobs have the pauses of the backup; repeat each later `dts job pause` and `dts job resume`.",
        "Machines have the owners and loans of the backup; repeat each later `dts agent give` and `dts agent unshare`.",
        *(
            f"  {name} belongs to {machine.owner}"
            + (f", lent to {', '.join(machine.guests)}" if machine.guests else "")
            for name, machine in machines
        ),
        "No task, schedule or notification starts until you resume this system. Next:",
        f"  1. {_how_to_start(target)}",
        "  2. make sure that the old system and its agents are stopped",
        f"  3. {on_host('dts server resume', 'CONTAINER')}{target.option}",
    ]
    more = {"target": target.name, "counts": restored.counts, "storedUpdates": restored.updates, "hold": True}
    more["archiveRestored"] = restored.archive
    more["machines"] = [
        {"agent": name, "project": machine.owner, "guests": machine.guests} for name, machine in machines
    ]
    more["secretsWithoutKey"] = list(locked)
    unfinished = {"unfinished": [_unfinished(task) for task in restored.unfinished]}
    return Report(_document(manifest, secret_keys if target.directory else []) | more | unfinished, lines, rows, notes)


def awaited_agents(store: TaskStore) -> list[str]:
    """Return a note for each absent or restarted agent that running tasks wait for. Raises Unavailable."""
    notes = []
    for agent, lease in store.leases(store.agents()).items():
        boot = StoredLease(lease).boot
        if waiting := [task for task in store.in_flight_tasks(agent) if task.wait_until and task.boot != boot]:
            notes.append(
                f"{plural(len(waiting), 'task')} will wait for the agent {agent}, at most until the time limit. "
                f"If the old system's processes on that machine have ended, log in and run: dts agent lost {agent}"
            )
    return notes


def _unfinished(task: Task) -> dict[str, Any]:
    return {"taskId": task.task_id, "status": task.status, "agent": task.agent or None, "name": task.spec.name or None}


def _document(manifest: Manifest, secret_keys: Sequence[str]) -> dict[str, Any]:
    return {
        "format": manifest.format,
        "createdAt": manifest.created_at,
        "version": manifest.version,
        "namespace": manifest.namespace,
        "keys": manifest.keys,
        "tasks": manifest.tasks,
        "schedules": manifest.schedules,
        "workflows": manifest.workflows,
        "secretKeys": list(secret_keys),
        "untrusted": manifest.untrusted,
        "archive": _archive_document(manifest.archive) if manifest.archive else None,
    }


def _archive_document(contents: ArchiveContents) -> dict[str, Any]:
    counts = {"tasks": contents.tasks, "auditEntries": contents.audit_entries, "files": contents.files}
    return counts | {"bytes": contents.bytes, "missingOutput": contents.missing}


def _archive_lines(manifest: Manifest) -> list[str]:
    contents = manifest.archive
    if not contents:
        return ["The archive is left out. A restore needs your own copy of it."] if manifest.archive_id else []
    files = f"{plural(contents.files, 'file')} ({contents.bytes:,} bytes)"
    lines = [f"The archive has {plural(contents.tasks, 'task')} and {files}."]
    if missing := contents.missing:
        some = ", ".join(missing[:3]) + (", …" if len(missing) > 3 else "")
        tasks = plural(len(missing), "task")
        lines.append(f"Warning: the archive lacked output or files of {tasks}: {some}. Run `dts doctor`.")
    return lines


def _unrestored_archive_lines(target: Target, manifest: Manifest) -> list[str]:
    if manifest.archive and manifest.archive.directory and not (target.directory or target.settings.archive_url):
        line = (
            f"The archive stays in {manifest.archive.directory}, so only the server of that directory can use this "
            "Redis. For several servers, restore with DTS_ARCHIVE_URL and DTS_ARCHIVE_FILES set."
        )
        return [line]
    if manifest.archive_id:
        return ["The archive was not restored. The task-managers need the one that this store had before."]
    return []


def _contents(manifest: Manifest) -> str:
    counts = {"task": manifest.tasks, "schedule": manifest.schedules, "workflow": manifest.workflows}
    return ", ".join(plural(number, noun) for noun, number in counts.items())


def _how_to_start(target: Target) -> str:
    if not target.directory:
        return "start dts on this Redis"
    command = f"dts server{target.option}  # with its earlier options, like --listen, --name and --no-agent"
    variable, note = _redis_variable(target.directory)
    if in_image():
        also = f" and {variable}" if variable else ""
        return f"start a container on this volume{also}, with the command: {command}{note}"
    return f"{variable} {command}{note}".lstrip()


def _redis_variable(directory: DataDirectory) -> tuple[str, str]:
    """Return the variable that names the directory's external Redis, and a note about it. Neither has a password."""
    state = directory.state()
    if not state.redis_url:
        return "", ""
    given = state.redis_settings.get("redis_url", "")
    if given and not {"@", "?"} & set(given):
        return f"DTS_REDIS_URL={shlex.quote(given)}", ""
    return "DTS_REDIS_URL=URL", f"; URL is your whole URL of {state.redis_url}, with its password and options"

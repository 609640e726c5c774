"""What `dts artifacts` does and prints."""

import threading
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Literal

import click

from common.text.formatting import format_size
from dts_client import http
from dts_client.artifacts import ArtifactApi, FileList, save_lists
from dts_client.http import Document
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.errors import NotFound, Refused
from dts_tools.cli.run_names import FoundRun, run_to_read, tasks_of
from dts_tools.output.console import on_terminal, one_line, print_json, print_line, print_note, print_table, waiting

NOTES = {
    "uploading": "The agent is still uploading the files.",
    "lost": "The agent has stopped sending the files. They will arrive if it comes back with its data directory.",
}
NO_ARCHIVE = "files of tasks are kept only with an archive; see `dts docs archive`. If there is one, use the API"
Lists = dict[str, FileList]
"""The list of each task, by the prefix of its paths: "" for a single task, and "NAME/" in a workflow."""


@dataclass(frozen=True, slots=True)
class Wanted:
    """The arguments of the command."""

    task_id: str
    paths: Sequence[str]
    directory: Path | None
    attempt: int | None
    overwrite: bool


def show_or_download(connection: TaskConnection, wanted: Wanted, *, as_json: bool) -> int:
    """Return the exit code."""
    if wanted.overwrite and not wanted.directory:
        raise click.UsageError("--overwrite needs -o DIR")
    source = ArtifactApi(connection.http)
    run = run_to_read(connection, wanted.task_id)
    lists = _lists(connection, source, run, wanted.attempt or 0)
    if wanted.directory:
        lists = {prefix: _uploaded(connection, source, listed) for prefix, listed in lists.items()}
    lists = _chosen(lists, wanted)
    saved = _save(source, lists, wanted.directory, overwrite=wanted.overwrite) if wanted.directory else None
    if as_json:
        tasks = [{"name": prefix.removesuffix("/"), **listed} for prefix, listed in lists.items()]
        document = lists.get("") or {"workflowId": run.workflow_id, "tasks": tasks}
        print_json(document if saved is None else document | {"saved": list(map(str, saved))})
    else:
        _print(lists, saved)
    return int(saved is not None and any(listed["state"] == "lost" for listed in lists.values()))


def _lists(connection: TaskConnection, source: ArtifactApi, run: FoundRun, attempt: int) -> Lists:
    if run.is_task:
        return {"": _list(source, run.id, attempt)}
    tasks = tasks_of(connection, run)
    if attempt:
        raise click.UsageError(f"--attempt is for one task of the workflow, like {tasks[0]['taskId']}")
    # A task that was skipped after a retry still has the files of its earlier run.
    started = [task for task in tasks if task["startedAt"] and not task["skipped"]]
    return {f"{task['name']}/": _list(source, task["taskId"], 0) for task in started}


def _uploaded(connection: TaskConnection, source: ArtifactApi, listed: FileList) -> FileList:
    if listed["state"] == "uploading":
        with waiting("The agent is still uploading the files"):
            while listed["state"] == "uploading":
                connection.clock.wait(threading.Event(), 0.3)
                listed = _list(source, listed["taskId"], listed["attempt"])
    return listed


def _list(source: ArtifactApi, task_id: str, attempt: int) -> FileList:
    try:
        listed = source.files(task_id, attempt)
    except http.Refused as refused:
        if refused.code != "NOT_FOUND":
            raise
        raise NotFound(str(refused)) from None
    if listed["state"] == "off":
        raise Refused(NO_ARCHIVE)
    return listed


def _entries(lists: Lists, kind: Literal["files", "skipped"]) -> dict[str, Document]:
    """Return all `files`, or all `skipped`, by the paths that the command shows."""
    return {prefix + entry["path"]: entry for prefix, listed in lists.items() for entry in listed[kind]}


def _matching(pattern: str, paths: Collection[str]) -> set[str]:
    """Return the file of this name, or those in this folder. Only if there is none is it read as a pattern."""
    name = pattern.removeprefix("./").rstrip("/")
    exact = {path for path in paths if f"{path}/".startswith(f"{name}/")}
    # As in other tools, `**/` also stands for no folder.
    forms = (f"{name}/*", f"{name.replace('**/', '')}/*")
    return exact or {path for path in paths if any(fnmatchcase(f"{path}/", form) for form in forms)}


def _chosen(lists: Lists, wanted: Wanted) -> Lists:
    """Return the lists with only the wanted files."""
    if not wanted.paths:
        return lists
    files, skipped, chosen = _entries(lists, "files"), _entries(lists, "skipped"), set[str]()
    settled = all(listed["state"] in ("none", "complete") for listed in lists.values())
    for pattern in wanted.paths:
        found = _matching(pattern, files | skipped)
        if settled and found.isdisjoint(files):
            owner = f"attempt {lists['']['attempt']} of task" if "" in lists else "workflow"
            why = f": {skipped[min(found)]['detail']}" if found else "; leave out PATH to list its files"
            raise NotFound(f"{owner} {wanted.task_id} has no file {pattern!r}{why}")
        chosen |= found
    return {
        prefix: listed
        | {"files": [entry for entry in listed["files"] if prefix + entry["path"] in chosen]}
        | {"skipped": [entry for entry in listed["skipped"] if prefix + entry["path"] in chosen]}
        for prefix, listed in lists.items()
    }


def _save(source: ArtifactApi, lists: Lists, directory: Path, *, overwrite: bool) -> list[Path]:
    with waiting("Downloading") as show:

        def progress(path: str, done: int, total: int) -> None:
            show(f"{100 * done // total} %", f"{format_size(done)} of {format_size(total)}", path)

        try:
            return save_lists(source, lists, directory, overwrite=overwrite, progress=progress)
        except FileExistsError as error:
            advice = "Choose another directory" if overwrite else "Choose another directory, or add --overwrite"
            raise FileExistsError(f"{error}. {advice}") from None


def _print(lists: Lists, saved: Sequence[Path] | None) -> None:
    if saved is not None:
        for target in saved:
            print_line(one_line(str(target)))
    elif files := _entries(lists, "files"):
        size = format_size if on_terminal() else str
        rows = ([path, size(file["size"]), file["state"]] for path, file in files.items())
        print_table(("file", "size", "state"), rows)
    if all(listed["state"] == "none" for listed in lists.values()):
        owner = "task" if "" in lists else "workflow"
        print_note(f"The {owner} has left no files in $TASK_ARTIFACTS so far. They are collected when an attempt ends.")
    for prefix, listed in lists.items():
        for note in _notes(listed):
            print_note(f"{listed['taskId']}: {note}" if prefix else note)


def _notes(listed: FileList) -> Iterator[str]:
    for entry in listed["skipped"]:
        yield f"{entry['path']} was not kept: {entry['detail']}."
    if listed["moreSkipped"]:
        yield f"{listed['moreSkipped']:,} more were not kept."
    if listed["state"] in NOTES:
        yield NOTES[listed["state"]]
    if others := [str(attempt) for attempt in listed["attempts"] if attempt != listed["attempt"]]:
        yield f"Other attempts have files: {', '.join(others)}. Choose one with --attempt."

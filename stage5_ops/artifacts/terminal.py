"""Internal. What `dts artifacts` does and prints."""

import threading
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from dts_client import http
from dts_client.artifacts import ArtifactApi, ArtifactSource, save_files
from dts_client.http import Document
from dts_tools.cli.connection import Connection
from dts_tools.cli.errors import NotFound, Refused
from dts_tools.cli.views.console import on_terminal, one_line, print_json, print_line, print_note, print_table, waiting

NOTES = {
    "uploading": "The agent is still uploading the files.",
    "lost": "The agent has stopped sending the files. They will arrive if it comes back with its data directory.",
}
NO_ARCHIVE = "files of tasks are kept only with an archive; see `dts docs archive`. If there is one, use the API"


@dataclass(frozen=True, slots=True)
class Wanted:
    """The arguments of the command."""

    task_id: str
    paths: Sequence[str]
    directory: Path | None
    attempt: int | None
    overwrite: bool


def show_or_download(place: Connection, wanted: Wanted, *, as_json: bool) -> int:
    """Return the exit code."""
    if wanted.overwrite and not wanted.directory:
        raise click.UsageError("--overwrite needs -o DIR")
    source = ArtifactApi(place.api) if place.api else _Store(place.tasks)
    listed = _list(source, wanted.task_id, wanted.attempt or 0)
    if wanted.directory and listed["state"] == "uploading":
        with waiting("The agent is still uploading the files"):
            while listed["state"] == "uploading":
                place.clock.wait(threading.Event(), 0.3)
                listed = _list(source, wanted.task_id, listed["attempt"])
    listed = _chosen(listed, wanted.paths)
    if wanted.directory:
        listed["saved"] = list(map(str, _save(source, listed, wanted.directory, overwrite=wanted.overwrite)))
    if as_json:
        print_json(listed)
    else:
        _print(listed)
    return int(bool(wanted.directory) and listed["state"] == "lost")


def _list(source: ArtifactSource, task_id: str, attempt: int) -> Document:
    try:
        listed = source.files(task_id, attempt)
    except http.Refused as refused:
        if refused.code != "NOT_FOUND":
            raise
        raise NotFound(str(refused)) from None
    if listed["state"] == "off":
        raise Refused(NO_ARCHIVE)
    return listed


def _chosen(listed: Document, paths: Sequence[str]) -> Document:
    """Return the list with only these files, and those in these folders."""

    def below(path: str, one: Document) -> bool:
        return f"{one['path']}/".startswith(f"{path.rstrip('/')}/")

    for path in paths:
        if listed["state"] in ("none", "complete") and not any(below(path, one) for one in listed["files"]):
            why = next((f": {one['detail']}" for one in listed["skipped"] if below(path, one)), "")
            raise NotFound(f"attempt {listed['attempt']} of task {listed['taskId']} has no file {path!r}{why}")
    return listed | {
        name: [one for one in listed[name] if not paths or any(below(path, one) for path in paths)]
        for name in ("files", "skipped")
    }


def _save(source: ArtifactSource, listed: Document, directory: Path, *, overwrite: bool) -> list[Path]:
    with waiting("Downloading") as show:

        def progress(path: str, done: int, total: int) -> None:
            show(f"{100 * done // total} %", f"{_size(done)} of {_size(total)}", path)

        try:
            return save_files(source, listed, directory, overwrite=overwrite, progress=progress)
        except FileExistsError as error:
            advice = "Choose another directory" if overwrite else "Choose another directory, or add --overwrite"
            raise FileExistsError(f"{error}. {advice}") from None


def _print(listed: Document) -> None:
    if "saved" in listed:
        for path in listed["saved"]:
            print_line(one_line(path))
    elif listed["files"]:
        size = _size if on_terminal() else str
        print_table(
            ("file", "size", "state"), ([one["path"], size(one["size"]), one["state"]] for one in listed["files"])
        )
    _print_notes(listed)


def _print_notes(listed: Document) -> None:
    for one in listed["skipped"]:
        print_note(f"{one['path']} was not kept: {one['detail']}.")
    if listed["moreSkipped"]:
        print_note(f"{listed['moreSkipped']:,} more were not kept.")
    if listed["state"] in NOTES:
        print_note(NOTES[listed["state"]])
    elif listed["state"] == "none":
        print_note("The task has left no files in $TASK_ARTIFACTS so far. They are collected when an attempt ends.")
    if others := [str(one) for one in listed["attempts"] if one != listed["attempt"]]:
        print_note(f"Other attempts have files: {', '.join(others)}. Choose one with --attempt.")


def _size(count: float) -> str:
    for unit in ("B", "KiB", "MiB"):
        if count < 1024:
            return f"{count:.0f} {unit}" if unit == "B" else f"{count:.1f} {unit}"
        count /= 1024
    return f"{count:.1f} GiB"


class _Store:
    """The ArtifactSource of a command that works directly on the store."""

    def __init__(self, service: object) -> None:
        # Imported here, because a command that uses the API does not need them.
        from stage5_ops.artifacts.download import file_pieces
        from stage5_ops.artifacts.operations import StoreArtifacts

        self._service, self._pieces = StoreArtifacts.on(service), file_pieces

    def files(self, task_id: str, attempt: int) -> Document:
        listed = self._service.artifacts(task_id, attempt)
        if listed is None:
            raise NotFound(f"there is no task {task_id!r}{f' with an attempt {attempt}' if attempt else ''}")
        return listed

    def read(self, task_id: str, path: str, attempt: int) -> Iterator[bytes]:
        file = self._service.artifact(task_id, path, attempt)
        if file is None:
            raise NotFound(f"task {task_id} was deleted meanwhile")
        return self._pieces(self._service, task_id, file)

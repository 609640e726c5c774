"""The files that tasks leave in $TASK_ARTIFACTS, by the REST API."""

import hashlib
import os
import threading
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, TypedDict, cast
from urllib.parse import quote

from dts_client.api import TaskOrId, id_of
from dts_client.errors import Rejected, Unready
from dts_client.http import Document, Http

Progress = Callable[[str, int, int], object]
"""Called with the current file's path, the bytes received so far, and those of all files."""


class FileList(TypedDict):
    """The files of one attempt."""

    taskId: str
    attempt: int
    attempts: list[int]
    state: str
    files: list[Document]
    skipped: list[dict[str, str]]
    moreSkipped: int


class Artifacts:
    """The files of tasks. An `attempt` of 0 means the latest one. Thread-safe.

    Raises Refused if the task, attempt or file does not exist; NotAllowed; Unavailable.
    """

    _http: Http

    def artifacts(self, task_id: TaskOrId, attempt: int = 0) -> Document:
        """Return the list of an attempt's files as in the API: `state`, `files`, `skipped` and so on.

        Files arrive after the task's result. Until then, `state` is "uploading".
        """
        return dict(ArtifactApi(self._http).files(id_of(task_id), attempt))

    def read_artifact(self, task_id: TaskOrId, path: str, attempt: int = 0) -> Iterator[bytes]:
        """Yield the content of one file in pieces. Raises Refused with STILL_UPLOADING if it has not arrived yet."""
        return ArtifactApi(self._http).read(id_of(task_id), path, attempt)

    def download_artifacts(
        self, task_id: TaskOrId, directory: str | os.PathLike[str], *, attempt: int = 0, overwrite: bool = False
    ) -> list[Path]:
        """Wait until the files are uploaded, and save them in the directory. Returns their paths.

        Raises FileExistsError before it writes anything if a file with other content is there, unless `overwrite` is
        set. Raises Rejected if the agent has stopped uploading them, after it has saved those that have arrived.
        """
        source, task_id = ArtifactApi(self._http), id_of(task_id)
        listed = source.files(task_id, attempt)
        while listed["state"] == "uploading":
            self._http.clock.wait(threading.Event(), 0.2)
            listed = source.files(task_id, listed["attempt"])
        saved = save_files(source, listed, Path(directory), overwrite=overwrite)
        if listed["state"] == "lost":
            raise Rejected(f"not all files of task {task_id} have reached dts; {len(saved)} were saved")
        return saved


class ArtifactApi:
    """The requests."""

    def __init__(self, http: Http) -> None:
        self._http = http

    def files(self, task_id: str, attempt: int) -> FileList:
        return cast(FileList, self._http.ask("GET", _path(task_id), query=[("attempt", str(attempt))]))

    def read(self, task_id: str, path: str, attempt: int) -> Iterator[bytes]:
        _names(path)
        return self._http.download(f"{_path(task_id)}/{quote(path)}?attempt={attempt}")


def save_files(
    source: ArtifactApi, listed: FileList, directory: Path, *, overwrite: bool, progress: Progress | None = None
) -> list[Path]:
    """Save the complete files of a list, and return their paths. Raises OSError, Rejected, Unavailable.

    A file that is there already with the same content is not downloaded, so a second call continues the first.
    """
    return save_lists(source, {"": listed}, directory, overwrite=overwrite, progress=progress)


def save_lists(
    source: ArtifactApi,
    lists: Mapping[str, FileList],
    directory: Path,
    *,
    overwrite: bool,
    progress: Progress | None,
) -> list[Path]:
    """Like `save_files`, for several tasks. The key of each list is put before its paths, like "build/"."""
    files: dict[Path, Any] = {
        _target(directory, prefix + file["path"]): file | {"taskId": listed["taskId"], "attempt": listed["attempt"]}
        for prefix, listed in lists.items()
        for file in listed["files"]
        if file["state"] == "complete"
    }
    wanted = {target: one for target, one in files.items() if not _has(target, one)}
    if taken := [target for target in wanted if os.path.lexists(target) and (not overwrite or _is_folder(target))]:
        more = f" (and {len(taken) - 1} more)" if len(taken) > 1 else ""
        raise FileExistsError(f"{taken[0]}{more} exists already, with other content; nothing was written")
    done, total = 0, sum(one["size"] for one in wanted.values())

    def counted(file: Document) -> Iterator[bytes]:
        nonlocal done
        for data in source.read(file["taskId"], file["path"], file["attempt"]):
            done += len(data)
            if progress:
                progress(file["path"], done, total)
            yield data

    for target, one in wanted.items():
        _save(counted(one), target, one["sha256"], overwrite=overwrite)
    for target, file in files.items():
        if file.get("executable"):
            _make_executable(target)
    return list(files)


def _make_executable(path: Path) -> None:
    """Whoever may read the file may run it, so the umask holds."""
    mode = path.stat().st_mode & 0o777
    # Some file systems, like FAT, have no modes.
    with suppress(PermissionError):
        path.chmod(mode | (mode & 0o444) >> 2)


def _path(task_id: str) -> str:
    return f"/api/v1/tasks/{quote(task_id, safe='')}/artifacts"


def _names(path: str) -> list[str]:
    """The server checks paths too, but it must not be able to write anywhere on this machine."""
    names = path.split("/")
    if any(name in ("", ".", "..") or "\\" in name or "\0" in name or Path(name).drive for name in names):
        raise Rejected(f"{path!r} is not a valid path of a task's file")
    return names


def _target(directory: Path, path: str) -> Path:
    *folders, name = _names(path)
    for folder in folders:
        directory /= folder
        if os.path.lexists(directory) and not _is_folder(directory):
            raise NotADirectoryError(f"{directory} is a link or a file, not a folder; nothing was written")
    return directory / name


def _is_folder(path: Path) -> bool:
    return path.is_dir() and not path.is_symlink()


def _has(target: Path, file: Document) -> bool:
    if target.is_symlink() or not target.is_file() or target.stat().st_size != file["size"]:
        return False
    with target.open("rb") as content:
        return bool(hashlib.file_digest(content, "sha256").hexdigest() == file["sha256"])


def _save(pieces: Iterable[bytes], target: Path, sha256: str, *, overwrite: bool) -> None:
    """The file gets its name only when it is whole."""
    target.parent.mkdir(parents=True, exist_ok=True)
    unfinished, digest = target.with_name(f".dts-{uuid.uuid4().hex}.part"), hashlib.sha256()
    try:
        with unfinished.open("xb") as file:
            for data in pieces:
                file.write(data)
                digest.update(data)
        if digest.hexdigest() != sha256:
            raise Unready(f"{target.name} has arrived with a wrong checksum, and was not saved; try again")
        if not overwrite and os.path.lexists(target):
            # Where file names ignore case, it may be another file of the same list.
            raise FileExistsError(f"{target} exists already")
        unfinished.replace(target)
    finally:
        with suppress(FileNotFoundError):
            unfinished.unlink()

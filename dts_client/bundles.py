"""Bundles: the files that tasks bring, by the REST API. docs/files.md explains them."""

import base64
import hashlib
import warnings
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any
from urllib.parse import urlencode

from dts_client.bundle_files import Selected
from dts_client.errors import Unanswered, Unready
from dts_client.http import Document, Http, Refused
from dts_client.options import Selection
from dts_client.project_checks import check_project
from dts_client.resources import item_path, read_item
from dts_client.running_code import files_to_send

PATH = "/api/v1/bundles"
PIECE = 512 << 10
Progress = Callable[[int, int], object]
"""Called with the bytes that the server has so far, and those of the packed bundle."""
_PutPiece = Callable[[str, str, int, int, bytes], Mapping[str, Any]]
_SETBACKS = 5
_CONFIRMED_FOR = 1.0
"""For so many seconds, `submit` does not offer the same files again. It is short, because an offer repairs a bundle."""
_OLD_CODE = "{} changed after this process started, so tasks get the earlier files. Restart it to send the new ones"


class FilesWarning(UserWarning):
    """A file may be sent or left out by mistake, or may not run."""


class Bundles:
    """`client.bundles`. Thread-safe; calls block. Raises Rejected, NotAllowed and Unavailable."""

    def __init__(self, http: Http, skipped: list[Selected] | None = None) -> None:
        """`skipped` is internal. It collects the files that the server has just confirmed, in place of their upload."""
        self._http, self._skipped = http, skipped

    def upload(self, files: Selected | Selection, progress: Progress | None = None, *, project: bool = False) -> str:
        """Upload files, like ["report.py", "sql/"], and return the id of their bundle, which `files=` also takes.

        Nothing is sent if the server has the bundle, and a second call continues an interrupted upload.
        With `project`, the files are first checked for tasks with `dependencies: project`.
        """
        if not isinstance(files, Selected):
            files, changed = files_to_send(files)
            # The check of a project reads the disk, which then has other files.
            notes = [_OLD_CODE.format(", ".join(changed[:5]))] if changed else check_project(files) if project else []
            for text in (*files.warnings, *notes):
                warnings.warn(text, FilesWarning, stacklevel=2)
        now, confirmed = self._http.clock.monotonic(), self._http.confirmed_bundles
        recent = {bundle_id: at for bundle_id, at in confirmed.items() if now - at < _CONFIRMED_FOR}
        if self._skipped is not None and files.bundle_id in recent:
            self._skipped.append(files)
        else:
            send_pieces(files, self._put_piece, progress)
            # The dict is replaced, because other threads may be reading it.
            self._http.confirmed_bundles = recent | {files.bundle_id: now}
        return files.bundle_id

    def get(self, bundle_id: str) -> Document | None:
        """Return a bundle's `size` and its `files`, each with path, size, sha256 and executable; None if unknown."""
        return read_item(self._http, PATH, bundle_id)

    def read(self, bundle_id: str, path: str) -> bytes:
        """Return the content of one file. Raises Refused if there is no such file."""
        return b"".join(self._http.download(f"{item_path(PATH, bundle_id)}/file?{urlencode({'path': path})}"))

    def _put_piece(self, bundle_id: str, sha256: str, size: int, offset: int, data: bytes) -> Document:
        text = base64.b64encode(data).decode()
        piece = {"packedSha256": sha256, "packedSize": size, "offset": offset, "dataBase64": text}
        try:
            return self._http.ask("POST", f"{item_path(PATH, bundle_id)}/pieces", piece)
        except Refused as refused:
            if refused.status != 404:
                raise
            detail = f"`files` needs `dts server` or stage 5 ({refused})"
            raise Refused({"detail": detail, "code": refused.code}, 404) from None


def send_pieces(files: Selected, put_piece: _PutPiece, progress: Progress | None) -> None:
    """Send the pieces that the server lacks. The first one is empty, to get the offset."""
    packed = files.pack()
    send = partial(put_piece, files.bundle_id, hashlib.sha256(packed).hexdigest(), len(packed))
    offset, data, setbacks = 0, b"", 0
    while setbacks <= _SETBACKS:
        try:
            answer = send(offset, data)
        except Unanswered as lost:
            # Callers take Unanswered to mean that their task may exist.
            raise Unready(f"the upload of the files was interrupted; try again to continue it ({lost})") from lost
        if answer["done"]:
            if progress and data:
                progress(len(packed), len(packed))
            return
        setbacks += answer["offset"] <= offset
        offset = answer["offset"]
        data = packed[offset : offset + PIECE]
        if progress:
            progress(offset, len(packed))
    raise Unready("the server keeps losing the uploaded pieces of the files; run `dts doctor` to check its archive")

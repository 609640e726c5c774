"""Jobs and schedules from files, by the REST API. docs/apply.md explains it."""

import os
from collections.abc import Sequence

from dts_client.apply_files import files_document
from dts_client.http import Document, Http

PATH = "/api/v1/apply"


class Apply:
    """Applies files, like `dts apply`. Thread-safe."""

    _http: Http

    def apply(
        self,
        paths: str | os.PathLike[str] | Sequence[str | os.PathLike[str]],
        *,
        source: str | None = None,
        prune: bool = False,
        dry_run: bool = False,
        take_over: bool = False,
    ) -> Document:
        """Create and change the jobs, schedules and calendars in files and folders, and return the `changes`.

        `prune` deletes those that this source made and that are no longer in its files. `take_over` also changes those
        of other sources, and those made by hand. Raises Refused with the code INVALID_FILES if a check fails: then
        nothing was changed, and its `problem["errors"]` has each `file`, `line` and `message`. Also raises Rejected if
        a file can't be read, NotAllowed, Unavailable and Unanswered.
        """
        files = files_document([paths] if isinstance(paths, str | os.PathLike) else paths, source)
        options = {"prune": prune, "dryRun": dry_run, "takeOver": take_over}
        return self._http.ask("POST", PATH, files | options, again=dry_run)

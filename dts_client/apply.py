"""Jobs and schedules from files, by the REST API. docs/apply.md explains it."""

import os
from collections.abc import Sequence
from typing import cast

from dts_client.apply_files import files_document
from dts_client.apply_types import ApplyBody, ApplyReport
from dts_client.http import Document, Http
from dts_client.mistakes import warn_of_mistakes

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

        The `files` of the definitions are uploaded, except in a dry run.
        `prune` deletes those that this source made and that are no longer in its files. `take_over` also changes those
        of other sources, and those made by hand. Raises Refused with the code INVALID_FILES if a check fails: then
        nothing was changed, and its `problem["errors"]` has each `file`, `line` and `message`. Also raises Rejected if
        a file can't be read, NotAllowed, Unavailable and Unanswered.
        """
        from dts_client.apply_bundles import prepare
        from dts_client.apply_commits import send_with_commits
        from dts_client.bundles import Bundles

        files = files_document([paths] if isinstance(paths, str | os.PathLike) else paths, source)
        options: ApplyBody = {"prune": prune, "dryRun": dry_run, "takeOver": take_over}
        prepared, bundles = prepare(files | options, self._send_apply), Bundles(self._http)
        if prepared.bundles and not dry_run:
            # Definitions with errors upload nothing.
            self._send_apply(prepared.body | {"dryRun": True})
            for selected in prepared.bundles.values():
                bundles.upload(selected)
        return warn_of_mistakes(dict(prepared.completed(send_with_commits(prepared, self._send_apply), bundles)))

    def _send_apply(self, body: ApplyBody) -> ApplyReport:
        return cast(ApplyReport, self._http.ask("POST", PATH, dict(body), again=body["dryRun"]))

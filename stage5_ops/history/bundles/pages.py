"""Bundles in the console: their files, a file's text, and the changes from another bundle."""

import re
from collections.abc import Sequence
from contextvars import Context

from flask import Response, request

from common.domain.errors import DtsError
from common.domain.tracing import as_caller
from common.features.operations.declarations import role_of
from dts_client.bundle_changes import bundles_by_step, changed_files
from dts_client.bundle_format import ID
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage5_ops.console.page_request import PageRequest, PageRoute
from stage5_ops.console.text_diff import changes
from stage5_ops.history.bundles.documents import BundleFile
from stage5_ops.history.bundles.operations import Bundles, read_file

LARGEST_TEXT = 256 << 10


def show_bundle(visit: PageRequest) -> Response:
    """List the files. With `path` show one and, with `since`, its changes from that bundle."""
    bundle_id, path, since = visit.path["bundle_id"], request.args.get("path"), request.args.get("since", "")
    files = _files(visit, bundle_id)
    file = next((file for file in files or () if file["path"] == path), None)
    if files is None or (path and not file):
        raise Problem(NOT_FOUND, visit.words("bundle.unknown" if files is None else "bundle.no-file"))
    text = _text(visit, bundle_id, path) if path else None
    earlier = _text(visit, since, path) if path and re.fullmatch(ID, since) else None
    lines = [] if text is None or earlier is None else list(changes(earlier, text))
    return visit.page("bundle.html", bundle_id=bundle_id, files=files, file=file, text=text, changes=lines)


def bundle_changes(visit: PageRequest, old_id: str, new_id: str) -> list[dict[str, str]] | None:
    """Return the files that differ; None if a bundle can't be read, so that the rest of the page is still shown."""
    try:
        old, new = _files(visit, old_id), _files(visit, new_id)
    except DtsError:
        return None
    return None if old is None or new is None else changed_files(old, new)


def _files(visit: PageRequest, bundle_id: str) -> Sequence[BundleFile] | None:
    found = Bundles.on(visit.context.service).bundle(bundle_id) if re.fullmatch(ID, bundle_id) else None
    return found["files"] if found else None


def _text(visit: PageRequest, bundle_id: str, path: str) -> str | None:
    """Return None for a file that is missing, large or binary."""
    bundles = Bundles.on(visit.context.service)

    def read() -> bytes | None:
        found = read_file(bundles, bundle_id, path)
        return b"".join(found[1]) if found and found[0].size <= LARGEST_TEXT else None

    # Outside the request's context, or the console would cache up to 64 MiB of pieces.
    data = Context().run(as_caller(read))
    return None if data is None or b"\0" in data else data.decode(errors="backslashreplace")


TEMPLATE_GLOBALS = {"bundles_by_step": bundles_by_step, "bundle_changes": bundle_changes}
PAGES = [PageRoute("GET", "/bundles/<bundle_id>", role_of(Bundles.bundle), show_bundle)]

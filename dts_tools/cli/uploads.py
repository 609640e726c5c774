"""Selects and uploads the `files` of definitions for commands."""

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from common.text.syntax.values import to_plain
from dts_client.attempt import inherited_bundle
from dts_client.selections import with_bundle_ids
from dts_tools.cli.connection import is_attempt
from dts_tools.output.console import print_note, waiting

if TYPE_CHECKING:
    from dts_client.bundle_files import Selected
    from dts_tools.cli.connection import TaskConnection


class Uploads:
    """The bundles of one command. Their ids need no server, so definitions can be checked before anything is sent."""

    def __init__(self) -> None:
        self._selected: dict[tuple[str, Path], Selected] = {}
        self._warned = set[str]()

    def beside(self, file_name: str) -> Callable[[Any], Any]:
        """Return `with_ids` for the definitions in this file. For a pipe, paths start at the current directory."""
        file = Path(file_name)
        return partial(self.with_ids, folder=file.resolve().parent if file.is_file() else Path())

    def with_ids(self, definition: Any, folder: Path = Path()) -> Any:
        """Return the definition with bundle ids in place of paths, and print warnings. Raises InvalidTask."""
        return with_bundle_ids(definition, lambda files, project: self._bundle_id(to_plain(files), folder, project))

    def send(self, connection: TaskConnection) -> None:
        """Upload the bundles that the server lacks."""
        for selected in self._selected.values():
            upload(connection, selected)

    def _bundle_id(self, selection: object, folder: Path, project: bool) -> str:
        from dts_client.bundle_files import select
        from dts_client.project_checks import check_project

        if selection is None:
            return ""
        if is_attempt():
            return inherited_bundle(selection)
        if (key := (repr(selection), folder)) not in self._selected:
            self._selected[key] = select(selection, folder)
        for warning in (*self._selected[key].warnings, *(check_project(self._selected[key]) if project else ())):
            if warning not in self._warned:
                self._warned.add(warning)
                print_note(f"warning: {warning}")
        return self._selected[key].bundle_id


def upload(connection: TaskConnection, selected: Selected) -> None:
    """Upload a bundle to the API or the archive, with progress on a terminal. Raises Rejected and Unavailable."""
    from dts_client.bundles import Bundles

    with waiting("Packing the files") as update:

        def progress(done: int, total: int) -> None:
            update(f"Uploading the files: {done / 2**20:.1f} of {total / 2**20:.1f} MiB")

        Bundles(connection.http).upload(selected, progress)

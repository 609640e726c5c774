"""Makes a process send the code that it runs, also after a deployment has replaced its files.

It keeps a copy of `files` from the import of its functions. While no imported module has changed, it sends the files on
disk, including modules that only the task imports. Otherwise it sends the copy, with a warning. Data files are then
still read again in a notebook or script, and elsewhere once they have changed without the code, except by a git pull.
In notebooks and scripts, edits before the import of dts_client are not noticed.
"""

import os
import sys
from contextlib import suppress
from dataclasses import dataclass, field, replace
from io import BytesIO
from pathlib import Path

from dts_client.bundle_cache import select_and_pack
from dts_client.bundle_files import Selected, parse
from dts_client.bundle_format import MAX_PACKED, InvalidBundle, Reader, bundle_id, pack
from dts_client.bundle_ignored import work_tree
from dts_client.loaded_modules import LoadedModules, hash_of

SNAPSHOTS = 32
_CODE = (".py", ".lock", "pyproject.toml", "pylock.toml", "requirements.txt")
_modules = LoadedModules()


@dataclass
class _Snapshot:
    """The files of one selection, from the time when they had the code that the process runs."""

    files: Selected | None = None
    latest: Selected | None = None
    """The files on disk at the last submission."""
    roots: frozenset[str] = frozenset()
    """The folders that its root has led to, each with a slash at its end."""
    data: set[str] = field(default_factory=set)
    """Files that the program may have written, so they are always read again."""

    def choose(self, selection: object) -> tuple[Selected, list[str]]:
        """Return the files to send, and the imported ones and data files that differ on disk. Raises InvalidBundle."""
        try:
            disk = select_and_pack(selection)
        except InvalidBundle:
            # A deployment may have renamed a file, or removed the whole release.
            if self.files and (changed := self._replaced(self.files, Path(parse(selection)[0]))):
                return self.files, changed
            raise
        if disk is self.files:
            return disk, []
        _modules.watch(entry.path for entry in disk.entries)
        self.roots |= {str(disk.root).rstrip(os.sep) + os.sep}
        before, self.latest = self.latest or disk, disk
        changed = self._differing(disk)
        written = {entry.path for entry in {*disk.entries} ^ {*before.entries}}
        without_code = written.isdisjoint(path for path, _ in self._loaded(disk))
        if without_code or (disk.root == before.root and _is_script(disk)):
            self.data |= {path for path in written if not path.endswith(_CODE) and not _is_pulled(disk.root / path)}
        if not changed:
            if not self.files or self.files.bundle_id == disk.bundle_id or self._differing(self.files):
                self.files = disk
            return disk, []
        if not self.files or self._differing(self.files):
            raise InvalidBundle(
                f"{', '.join(changed[:5])} changed after this process started, so it can't be sure to send the code "
                "that it runs. Nothing was submitted. Restart the process, or in a notebook reload the changed "
                "modules. To avoid this, import dts_client first, and your tasks and views at the start"
            )
        files = self._with_data(self.files, disk)
        held_back = {entry.path for entry in {*disk.entries} - {*files.entries} if not entry.path.endswith(_CODE)}
        return files, [*sorted(held_back), *changed]

    def _loaded(self, files: Selected) -> list[tuple[str, str]]:
        """Return the path and hash of each imported file that belongs to the selection."""
        versions = [version for version in (files, self.files, self.latest) if version]
        paths = {entry.path for version in versions for entry in version.entries}
        return [
            (path, source.sha256)
            for source in _modules.sources()
            for root in self.roots
            if (path := source.real_path.removeprefix(root).replace(os.sep, "/")) in paths
        ]

    def _differing(self, files: Selected) -> list[str]:
        hashes = {entry.path: entry.sha256 for entry in files.entries}
        return sorted({path for path, sha256 in self._loaded(files) if hashes.get(path) != sha256})

    def _replaced(self, kept: Selected, root: Path) -> list[str]:
        loaded = [] if self._differing(kept) else self._loaded(kept)
        return [path for path, sha256 in loaded if hash_of(root / path) != sha256]

    def _with_data(self, kept: Selected, disk: Selected) -> Selected:
        if not self.data:
            return kept
        old = {entry.path: entry for entry in kept.entries if entry.path not in self.data}
        new = [entry for entry in disk.entries if entry.path not in old and not entry.path.endswith(_CODE)]
        entries = sorted([*old.values(), *new])
        readers = [Reader(files.bundle_id, BytesIO(files.packed)) for files in (kept, disk)]
        contents = {entry: b"".join(chunks) for reader in readers for entry, chunks in reader.files()}
        return replace(kept, entries=entries, bundle_id=bundle_id(entries), packed=pack(entries, contents.__getitem__))


def _is_script(files: Selected) -> bool:
    """Return whether the program is a notebook or one of these files. Unlike servers, those often write data files."""
    main = Path(os.path.realpath(getattr(sys.modules["__main__"], "__file__", None) or os.sep))
    return hasattr(sys, "ps1") or any(files.root / entry.path == main for entry in files.entries)


def _is_pulled(file: Path) -> bool:
    """Return whether git may have written a file. Git writes its index after the files."""
    with suppress(OSError):
        return (top := work_tree(file.parent)) is not None and file.stat().st_ctime <= (
            top / ".git/index"
        ).stat().st_mtime
    return False


_snapshots: dict[tuple[str, str], _Snapshot] = {}


def take_snapshot(selection: object) -> None:
    """Keep a function's files as they are now, unless they are kept already. `files_to_send` reports any error."""
    with suppress(InvalidBundle, OSError):
        if (key := _key(selection)) not in _snapshots:
            sizes = [len(snapshot.files.packed) for snapshot in _snapshots.copy().values() if snapshot.files]
            if len(_snapshots) >= SNAPSHOTS or sum(sizes) > MAX_PACKED:
                # The newest one goes, because the first ones are those of the decorators.
                _snapshots.popitem()
            _snapshots.setdefault(key, _Snapshot()).choose(selection)


def files_to_send(selection: object) -> tuple[Selected, list[str]]:
    """Return the packed files, and the paths whose changes they lack. Thread-safe. Raises InvalidBundle."""
    snapshot = _snapshots.get(_key(selection))
    # This extension keeps modules equal to their files, in part without importing them again.
    if not snapshot or "IPython.extensions.autoreload" in sys.modules:
        return select_and_pack(selection), []
    return snapshot.choose(selection)


def _key(selection: object) -> tuple[str, str]:
    """Links are not resolved, because a deployment may point one like `current` to another release."""
    root, paths = parse(selection)
    written = repr((root, paths))
    try:
        return written, str(Path(root).absolute())
    except OSError:
        # The current directory was deleted.
        return next((key for key in reversed(_snapshots.copy()) if key[0] == written), (written, ""))

"""Finds the files for `apply`, and the source that they belong to.

The default source is the git repository of the files, or else this machine. Each file is then sent with its path in
that source, so that a part of a repository never prunes the rest.
"""

import base64
import os
import re
import socket
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from dts_client.apply_types import ApplyBody, SourceFile
from dts_client.errors import Rejected
from dts_client.text import text_of

SUFFIXES = (".yaml", ".yml", ".json")
LARGEST = 10_000_000
"""The largest file, in bytes."""
STANDARD_INPUT = "standard input"
_SKIPPED = re.compile(r"^[.#~]|^__MACOSX$|\.schema\.json$", re.IGNORECASE)
"""Hidden files and folders, editors' copies, and the JSON Schema for editors."""
_REMOTE = re.compile(r'^\s*\[remote\s+"([^"]+)"\][^\[]*?^\s*url\s*=\s*"?(.+?)"?\s*$', re.MULTILINE | re.IGNORECASE)
_URL = re.compile(r"(?:[\w+]+://(?:[^/]*@)?([^/]+?)(?::\d*)?/|(?:[^/]*@)?([^/:]{2,}):(?!//))(.*)")


def files_document(paths: Sequence[str | os.PathLike[str]], source: str | None) -> ApplyBody:
    """Return the fields `source`, `paths` and `files` of a request. `-` is standard input. Raises Rejected."""
    given = [os.fspath(path) for path in paths]
    if not given or "" in given:
        raise Rejected("give the path of a file or a folder")
    if "-" in given and source is None:
        raise Rejected("standard input belongs to no repository; name its source with --source NAME")
    try:
        places = {path: _place(path) for path in given if source is None}
        files = _read_all(given, {path: inside[0] for path, (_, inside) in places.items()})
    except OSError as error:
        # Skipping it would prune its objects.
        raise Rejected(f"{error.filename} can't be read: {error.strerror}. Nothing was changed") from None
    if source is not None:
        return {"source": source, "files": files}
    names = sorted({name for name, _ in places.values()})
    if len(names) > 1:
        raise Rejected(f"the paths belong to {' and '.join(names)}; apply each by itself, or give --source NAME")
    return {
        "source": names[0],
        "paths": sorted({path for _, inside in places.values() for path in inside}),
        "files": files,
    }


def within_size(files: list[SourceFile]) -> list[SourceFile]:
    """Return the files to send as definitions. Raises Rejected if one was too large to be read."""
    for file in files:
        if "tooLarge" in file:
            raise Rejected(f"{file['name']} is larger than {LARGEST:,} bytes; split it, or move it out of the folder")
    return files


def _read_all(paths: Sequence[str], in_source: Mapping[str, str]) -> list[SourceFile]:
    """A file that is reached twice, by a link or by two of the paths, counts once."""
    found: dict[str, SourceFile] = {}
    for path in paths:
        for file in [Path(path)] if path == "-" else _files(Path(path), frozenset()):
            where: SourceFile = {"path": _below(in_source[path], file.relative_to(path))} if in_source else {}
            if (real := os.path.realpath(file)) not in found:
                found[real] = _read(file) | where
    return list(found.values())


def _files(path: Path, above: frozenset[Path]) -> Iterator[Path]:
    """Yield a file whatever its name, or the files below a folder. Links are followed, but not in circles."""
    if not path.is_dir():
        yield path
    elif path.resolve() not in above:
        for entry in sorted(path.iterdir(), key=lambda one: (one.is_symlink(), one.name)):
            if _SKIPPED.search(entry.name):
                continue
            wanted = entry.suffix.lower() in SUFFIXES
            if entry.suffix.lower() not in (".md", ".txt"):
                # Raises for a broken link, which may have led to definitions.
                entry.stat()
            if entry.is_dir() or (wanted and entry.is_file()):
                yield from _files(entry, above | {path.resolve()})


def _read(file: Path) -> SourceFile:
    if str(file) == "-":
        name, data = STANDARD_INPUT, sys.stdin.buffer.read(LARGEST + 1)
    else:
        with file.open("rb") as stream:
            name, data = _text(str(file)), stream.read(LARGEST + 1)
    if len(data) > LARGEST:
        # Its beginning shows whether it may be a job's data.
        return {"name": name, "text": text_of(data[:100_000], errors="replace"), "tooLarge": True}
    try:
        if b"\0" not in data:
            return {"name": name, "text": data.decode()}
    except UnicodeDecodeError:
        pass
    # The server reads UTF-16, and explains other encodings.
    return {"name": name, "base64": base64.b64encode(data).decode()}


def _place(given: str) -> tuple[str, list[str]]:
    """Return the default source of a file or folder, and its paths in that source.

    The first path keeps links, so it stays the same when `current` points to the next release. The last has none.
    """
    path = Path(given)
    path = path.resolve() if path.is_dir() else path.parent.resolve() / path.name
    typed = _with_links(given) or path
    for root in (path, *path.parents):
        if root.is_dir() and (root / ".git").exists():
            inside = [typed.relative_to(one) for one in (typed, *typed.parents) if one.resolve() == root][:1]
            return _text(_repository(root)), [_below("", one) for one in (*inside, path.relative_to(root))]
    return socket.gethostname(), [_below("", one.relative_to(one.anchor)) for one in (typed, path)]


def _with_links(given: str) -> Path | None:
    """Return the absolute path with its links, also those of the shell's `cd`; None if `..` leads out of a link."""
    for folder in (os.environ.get("PWD", ""), ""):
        path = Path(os.path.normpath(Path(folder, given).absolute()))
        if os.path.realpath(path) == os.path.realpath(given):
            return path
    return None


def _repository(root: Path, hops: int = 10) -> str:
    """Return a name that all clones of a repository share, like github.com/acme/ops. It needs no git program."""
    git = root / ".git" if (root / ".git").exists() else root
    if git.is_file():
        # A work tree or a submodule.
        git = root / git.read_text(errors="replace").partition(":")[2].strip()
    if (git / "commondir").is_file():
        git = git / (git / "commondir").read_text(errors="replace").strip()
    git, config = git.resolve(), git / "config"
    remotes = dict(reversed(_REMOTE.findall(config.read_text(errors="replace") if config.is_file() else "")))
    url = remotes.get("origin") or min(remotes.values(), default="")
    if not url.startswith("file:") and (parts := _URL.fullmatch(url)):
        # Without protocol, port and login: CI often clones by HTTPS with a token, and people by SSH.
        path = re.sub("/+", "/", re.split("[?#]", parts[3])[0]).strip("/").removesuffix(".git")
        return f"{parts[1] or parts[2]}/{path}".lower()
    if url and hops:
        return _repository((root / url.removeprefix("file://")).resolve(), hops - 1)
    return f"{socket.gethostname()}:{git.parent if git.name == '.git' else git}"


def _below(folder: str, path: Path) -> str:
    return _text("/".join(filter(None, (folder, *path.parts))))


def _text(name: str) -> str:
    """Return a file's name as valid Unicode."""
    return os.fsencode(name).decode(errors="backslashreplace")

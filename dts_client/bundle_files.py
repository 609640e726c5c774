"""Finds the files that a definition's `files` names."""

import glob
import hashlib
import os
import re
import shlex
import stat
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path, PurePath

from dts_client.bundle_format import MAX_FILES, Entry, InvalidBundle, bundle_id, pack
from dts_client.bundle_ignored import Ignored, is_tracked, work_tree

_FORMS = "write a list of paths, like [report.py, sql/], or {root: ../src, include: [report.py]}"
_NAMED = "sent because it is named, although {}. Everyone who can view the task can read it; keep passwords in secrets"
_UNCHECKED = "sent because it is named; git failed, so it may be an ignored file"
_LEFT_OUT = "left out, like all hidden files and installed packages without git or a repository; name it to send it"
_LINKED = "left out, because it is a link to an ignored file; name it to send it"
_IGNORED = "left out, because git ignores it; name each file that the task needs"
_EMPTY = "left out, because the folder has no file to send; let the task create it"
_LINK_EXCLUDED = "left out, because it is a link to an excluded file; name it to send it"
_EXCLUDES_NOTHING = "excludes nothing, because there is no such file or folder; correct or remove it"
_ONLY_AT_TOP = "applies only to the top folder, so deeper matches are sent; write '!**/{0}' for all, or '!./{0}'"
_NEVER_MISSED = (".*", "*~", "*.py[co]", "*.log", "*.egg-info", "__pycache__", "node_modules", "htmlcov")
"""Ignored files and folders that are left out without a warning."""
_WITH_PASSWORDS = re.compile(
    r"(\.env(rc)?([._-].*)?|.*\.env|\.flaskenv|\.pgpass|[._]netrc|id_(rsa|dsa|ecdsa|ed25519)(_sk)?)~?", re.IGNORECASE
)
_DOTENV_FOLDERS = (".env", ".envs")
_TEMPLATE = re.compile(r"(?<![a-z])(example|sample|template|tmpl|tpl|dist|defaults?|schema)(?![a-z])", re.IGNORECASE)
"""In the name of a file like .env.example, which has no real values."""
_PASSWORDS = (
    "{0!r} usually has passwords, and every viewer could read it. {1}, or add {2!r} to `files`, and keep passwords in "
    "secrets. If it has none, name it in `files`"
)
_TRACKED = "Git tracks it, so .gitignore applies only after `git rm --cached {}`. Use both"
_SQLITE = (
    "is an SQLite database. A task changes only its own copy, which is then deleted. Leave it out, and use an absolute "
    "path on the machine. If tasks only read it, open it as 'file:NAME?mode=ro' with uri=True, or run `chmod a-w` on it"
)


@dataclass(frozen=True)
class Selected:
    """The files of a bundle on this machine."""

    root: Path
    entries: Sequence[Entry] = field(hash=False)
    bundle_id: str
    warnings: Sequence[str] = field(hash=False)
    listings: Mapping[Path, set[str]] = field(default_factory=dict, compare=False, repr=False)
    """The names in each folder that was searched."""
    packed: bytes = field(default=b"", compare=False, repr=False)

    def pack(self) -> bytes:
        """Return the bundle. Raises InvalidBundle if it is too large, or if a file has changed."""
        with _reading():
            return self.packed or pack(self.entries, lambda entry: (self.root / entry.path).read_bytes())


def select(selection: object, beside: Path | None = None) -> Selected:
    """Return the files for a list of paths, or for {"root": …, "include": […]}. Raises InvalidBundle.

    `beside` is the folder of the definition's file, whose `root` can't leave the git work tree. Without it, paths are
    relative to the current directory, and any `root` is allowed.
    """
    root_name, names = parse(selection)
    with _reading(), ExitStack() as cleanup:
        root = _root(root_name, beside)
        start = _real(beside or root)
        names, exclusions = _split(root, names)
        search = _Search(root, Ignored(start if root.is_relative_to(start) else root, cleanup), exclusions)
        for name in names:
            search.add(name)
        entries = search.entries()
    return Selected(root, entries, bundle_id(entries), search.warnings(), search.listings)


def root_of(selection: object) -> Path:
    """Return the folder that the paths of a selection are relative to now. Raises InvalidBundle."""
    with _reading():
        return _real(Path(parse(selection)[0]))


def parse(selection: object) -> tuple[str, list[str]]:
    """Return the root and the paths of a selection. Raises InvalidBundle."""
    root: object = "."
    if isinstance(selection, Mapping):
        if unknown := [key for key in selection if key not in ("root", "include")]:
            raise InvalidBundle(f"unknown field {unknown[0]!r}; {_FORMS}")
        root, selection = selection.get("root", "."), selection.get("include")
    if not isinstance(selection, list | tuple) or not selection:
        raise InvalidBundle(_FORMS)
    return _path_text(root), [_path_text(name) for name in selection]


def _path_text(name: object) -> str:
    if not isinstance(name, str | os.PathLike) or not name or "\0" in os.fsdecode(name):
        raise InvalidBundle(f"{name!r:.100} is not a path; write each path as text, in quotes if necessary")
    return os.fsdecode(name)


def _root(name: str, beside: Path | None) -> Path:
    start = _real(beside or Path())
    root = _real(start / name)
    if not root.is_dir() or ".git" in root.parts:
        raise InvalidBundle(f"the root {name!r} must be a folder outside .git; it is relative to {start}")
    top = work_tree(start)
    if beside and not root.is_relative_to(top or start):
        limit = f"the git work tree {top}" if top else f"{start}, which is in no git work tree"
        raise InvalidBundle(f"the root {name!r} leaves {limit}; put the definition and its files into one repository")
    return root


def _split(root: Path, names: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the paths to send, and the exclusions without their `!`. A name that finds a file with `!` is a path."""
    marked = [name for name in names if name.startswith("!") and not finds(root, PurePath(name).parts)]
    if len(marked) == len(names):
        raise InvalidBundle(f"there are only exclusions; also name what to send, like ['.', {marked[0]!r}]")
    for name in marked:
        if not (path := PurePath(name[1:])).parts or path.anchor or ".." in path.parts:
            raise InvalidBundle(f"{name!r} must have a relative path without `..` after the `!`, like '!tests/'")
    return [name for name in names if name not in marked], [name[1:] for name in marked]


def finds(path: Path, pattern: Sequence[str]) -> bool:
    """Return whether a pattern matches a file or folder below `path`."""
    if not pattern:
        return True
    first, *rest = pattern
    if os.path.lexists(path / first):
        return finds(path / first, rest)
    # `glob` takes ** only as a whole part.
    return any(path.glob("/".join(part if part == "**" else re.sub(r"\*+", "*", part) for part in pattern)))


def covers(pattern: Sequence[str], parts: Sequence[str]) -> bool:
    """Return whether a pattern matches the path with these parts, or one of its folders."""
    if not (pattern and parts):
        return not pattern
    if pattern[0] == "**":
        return covers(pattern[1:], parts) or covers(pattern, parts[1:])
    return fnmatchcase(parts[0], pattern[0]) and covers(pattern[1:], parts[1:])


class _Search:
    """Collects the files below one root. A link is replaced by a copy of its target."""

    def __init__(self, root: Path, ignored: Ignored, exclusions: Sequence[str]) -> None:
        self._root, self._ignored = root, ignored
        self._exclusions = {name: self._pattern(name) for name in exclusions}
        self._files, self._named = set[Path](), set[Path]()
        self._databases: list[str] = []
        self._readers: list[bytes] = []
        """The contents of the files that open a database read-only."""
        self._warned: dict[str, set[str]] = {}
        self.listings: dict[Path, set[str]] = {}

    def add(self, name: str) -> None:
        parts = PurePath(name).parts
        if PurePath(name).anchor or ".." in parts:
            raise InvalidBundle(
                f"{name!r} must be a relative path inside {self._root}, without `..`. "
                "For another folder, write `files` as {root: FOLDER, include: [paths]}, or use --include from there"
            )
        # A name that exists is not a pattern, even with brackets.
        start = self._root
        while parts and os.path.lexists(start / parts[0]):
            start, parts = start / parts[0], parts[1:]
            self._target(start)
        if exclusion := self._excluded_by(start):
            raise InvalidBundle(f"{name!r} is named, but {exclusion!r} excludes it; remove or narrow one of them")
        if not parts and not start.is_dir():
            self._add_named(start)
            return
        matched = False
        for path in self._matches(start, parts):
            matched = True
            self._files.add(path)
            if len(self._files) > MAX_FILES:
                raise InvalidBundle(f"{name!r}: a bundle has at most {MAX_FILES:,} files; name fewer")
        if not matched:
            raise InvalidBundle(f"{name!r} matches no file in {self._root}; {self._advice_for_missing(name)}")

    def _advice_for_missing(self, name: str) -> str:
        # `python src/main.py` imports from src, but paths begin in the current directory.
        folder = Path(sys.path[0])
        is_script_below = sys.argv[0].endswith(".py") and self._root in folder.parents
        if is_script_below and glob.glob(name, root_dir=folder):  # noqa: PTH207
            root = Path(os.path.relpath(folder)).as_posix()
            return f'it is in {root}/, so write files={{"root": "{root}", "include": ["{name}"]}}'
        return "correct or remove it. Folders and patterns leave out ignored files and exclusions"

    def entries(self) -> list[Entry]:
        entries = sorted(map(self._without_hash, self._files))
        # Checks the limits before a large file is read.
        bundle_id(entries)
        self._check_password_files()
        hashed = [self._with_hash(entry) for entry in entries]
        self._check_databases()
        return hashed

    def _check_password_files(self) -> None:
        found = [path for path in self._files - self._named if _has_passwords(path, self._root)]
        if names := sorted(map(self._name, found)):
            first = names[0]
            advice = _TRACKED.format(shlex.quote(first)) if is_tracked(self._root / first) else "Add it to .gitignore"
            others = f". The same goes for {', '.join(map(repr, names[1:10]))}" if names[1:] else ""
            raise InvalidBundle(_PASSWORDS.format(first, advice, f"!{first}") + others)

    def _check_databases(self) -> None:
        readers = b"".join(self._readers)
        for path in self._databases:
            if os.fsencode(PurePath(path).name) not in readers:
                raise InvalidBundle(f"{path!r} {_SQLITE}")

    def warnings(self) -> list[str]:
        # Another path of the selection may have named what a folder left out.
        sent = {
            path.as_posix() for file in map(PurePath, map(self._name, self._files)) for path in (file, *file.parents)
        }
        left_out = (_LEFT_OUT, _LINKED, _LINK_EXCLUDED, _IGNORED, _EMPTY)
        warned = {text: paths - sent if text in left_out else paths for text, paths in self._warned.items()}
        for name, pattern in self._exclusions.items():
            # In .gitignore, such a name applies to all folders.
            if (
                len(pattern) == 1
                and name[:2] != "./"
                and any(fnmatchcase(PurePath(path).name, *pattern) for path in sent)
            ):
                warned[_ONLY_AT_TOP.format(name)] = {f"!{name}"}
            elif not re.search(r"[*?[]", name) and not os.path.lexists(self._root / name):
                warned.setdefault(_EXCLUDES_NOTHING, set()).add(f"!{name}")
        return [
            ", ".join(path if path.isprintable() else repr(path) for path in sorted(paths)[:5])
            + (f" and {len(paths) - 5} more" if len(paths) > 5 else "")
            + f": {text}"
            for text, paths in warned.items()
            if paths
        ]

    def _pattern(self, name: str) -> list[str]:
        """Return the parts of an exclusion. As in `add`, a name that exists is not a pattern."""
        parts = PurePath(name).parts
        return [
            glob.escape(part) if os.path.lexists(self._root.joinpath(*parts[:end])) else part
            for end, part in enumerate(parts, 1)
        ]

    def _excluded_by(self, path: Path) -> str:
        """Return an exclusion that covers this path, or ''. One that ends with a slash is only for folders."""
        for name, pattern in self._exclusions.items():
            place = path.parent if name.endswith("/") and not path.is_dir() else path
            if covers(pattern, place.relative_to(self._root).parts):
                return f"!{name}"
        return ""

    def _add_named(self, path: Path) -> None:
        self._files.add(path)
        self._named.add(path)
        for place in (_real(path.parent) / path.name, _real(path)):
            try:
                if self._ignored.by_git(place):
                    self._warn(path, _NAMED.format("git ignores it"))
                elif self._ignored.by_default(place):
                    self._warn(path, _NAMED.format("it is hidden"))
            except InvalidBundle:
                self._warn(path, _UNCHECKED)

    def _matches(self, path: Path, pattern: Sequence[str]) -> Iterator[Path]:
        """Yield the files at or below `path` that match the rest of a pattern; all if nothing is left of it."""
        if not path.is_dir():
            if not pattern:
                yield path
            return
        first, *rest = pattern or ["*"]
        any_depth = first == "**" and bool(rest)
        if any_depth:
            yield from self._matches(path, rest)
        folder, children = _real(path), sorted(path.iterdir())
        self.listings.setdefault(path, {child.name for child in children})
        only_cache = [child.name for child in children] == ["__pycache__"]
        if not (pattern or only_cache or any(map(self._excluded_by, children))):
            # `warnings` drops this if a file below the folder is sent.
            self._warn(path, _EMPTY)
        for child in children:
            wanted = child.name != ".git" and fnmatchcase(child.name, first) and (not rest or child.is_dir())
            if wanted and not self._leaves_out(child, folder / child.name, matched=not rest):
                yield from self._matches(child, pattern if any_depth else rest)

    def _leaves_out(self, path: Path, place: Path, *, matched: bool) -> bool:
        """`place` is the same path without links among its folders. A folder that is only searched is not `matched`."""
        if self._excluded_by(path):
            return True
        if self._ignored.by_git(place):
            expected = any(fnmatchcase(path.name, name) for name in _NEVER_MISSED)
            if matched and not expected and not os.path.lexists(path / "pyvenv.cfg"):
                self._warn(path, _IGNORED)
            return True
        if self._ignored.by_default(place):
            if path.name not in ("__pycache__", ".gitignore", ".DS_Store"):
                self._warn(path, _LEFT_OUT)
            return True
        if path.is_symlink() and (self._ignored.by_git(real := self._target(path)) or self._ignored.by_default(real)):
            self._warn(path, _LINKED)
            return True
        if path.is_symlink() and self._excluded_by(self._target(path)):
            self._warn(path, _LINK_EXCLUDED)
            return True
        return False

    def _target(self, path: Path) -> Path:
        real, name = _real(path), self._name(path)
        if not real.is_relative_to(self._root):
            raise InvalidBundle(f"{name!r} is a link that leaves {self._root}; copy its target, or name a wider root")
        if ".git" in real.parts:
            raise InvalidBundle(f"{name!r} belongs to .git, which is never sent; leave it out")
        if not real.exists() or real in map(_real, path.parents):
            raise InvalidBundle(f"{name!r} is a broken or circular link; correct or remove it")
        return real

    def _without_hash(self, path: Path) -> Entry:
        status = path.stat()
        if not stat.S_ISREG(status.st_mode):
            raise InvalidBundle(f"{self._name(path)!r} is a special file, like a pipe or a socket; leave it out")
        return Entry(self._name(path), status.st_size, "", bool(status.st_mode & stat.S_IXUSR))

    def _with_hash(self, entry: Entry) -> Entry:
        path = self._root / entry.path
        data = path.read_bytes()
        if data.startswith(b"SQLite format 3\0") and path.stat().st_mode & stat.S_IWUSR:
            self._databases.append(entry.path)
        elif b"mode=ro" in data:
            self._readers.append(data)
        return entry._replace(size=len(data), sha256=hashlib.sha256(data).hexdigest())

    def _warn(self, path: Path, text: str) -> None:
        self._warned.setdefault(text, set()).add(self._name(path))

    def _name(self, path: Path) -> str:
        return path.relative_to(self._root).as_posix()


def _has_passwords(path: Path, root: Path) -> bool:
    """Return whether such a file usually has passwords, like .env.production. A link counts as its target."""
    places = [path, _real(path)] if path.is_symlink() else [path]
    is_known = any(_WITH_PASSWORDS.fullmatch(place.name) or _is_in_dotenv_folder(place, root) for place in places)
    return is_known and not _TEMPLATE.search(places[-1].name)


def _is_in_dotenv_folder(path: Path, root: Path) -> bool:
    """Return whether it is a file like .envs/.production/.postgres. A virtual environment may be called .env too."""
    parts = path.parts[len(root.parts) :]
    folders = (root.joinpath(*parts[:end]) for end, name in enumerate(parts[:-1], 1) if name in _DOTENV_FOLDERS)
    is_note = path.name in (".gitkeep", ".gitignore") or path.suffix == ".md"
    return not is_note and any(not (folder / "pyvenv.cfg").exists() for folder in folders)


def _real(path: Path) -> Path:
    """Unlike `resolve`, this raises nothing for a circle of links."""
    return Path(os.path.realpath(path))


@contextmanager
def _reading() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise InvalidBundle(f"{error.filename or 'a file'} can't be read: {error.strerror}") from None

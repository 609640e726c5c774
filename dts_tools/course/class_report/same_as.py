"""Finds the folders that have a source file of our solutions, or of another folder, by the hashes of the files."""

import hashlib
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from importlib.metadata import packages_distributions
from importlib.resources import files
from pathlib import Path

from dts_client.text import text_of
from dts_tools.course.folder import COMMANDS, BadFolder, NoFolder, StudentFolder
from dts_tools.course.program_files import LARGEST_SOURCE, program_files
from dts_tools.course.references import references
from dts_tools.course.starters import translated
from dts_tools.course.student_result import SameAs
from dts_tools.demo.engine.texts import LANGUAGES

SHORTEST = 200
"""Two people may write the same file if it has fewer characters, without comments and whitespace."""
_COURSE = Path(str(files("dts_tools.course")))
_SOURCE = re.compile(r"\.(py|java|kt|scala|go|rs|[cm]?js|ts|rb|php|cs|c|cc|cpp|sh|lua)")
_COMMENT = re.compile(r"(?<!\S)(#|//).*|^[ \t]*/?\*.*", re.MULTILINE)
_DOCSTRING = re.compile(r'(\A|:[ \t]*\n)\s*""".*?"""', re.DOTALL)
_TINY = {"stage1_mvp": "tiny_agent.py", "stage2_zk": "tiny/*.py", "stage3_kafka": "tiny/*.py"}


def compare(directories: Mapping[Path, Sequence[Path]]) -> Mapping[Path, SameAs]:
    """Return the matches of each folder. `directories` has for each folder the directories with a learn.toml."""
    starters = set(_starters())
    ours = {digest: name for name, path in reversed(list(_solutions())) if (digest := _hash_file(path))}
    owners: defaultdict[str, dict[Path, None]] = defaultdict(dict)
    programs = set()
    for folder, versions in directories.items():
        for version in versions:
            for digest, is_program in _sources(version):
                if digest not in starters:
                    owners[digest][folder] = None
                if is_program:
                    programs.add(digest)
    handed_in = {folder for folders in owners.values() for folder in folders}
    most = max(2, len(handed_in) * 3 // 4)
    # A helper that nearly everybody has came from the teacher.
    telling = [folders for digest, folders in owners.items() if digest in programs or len(folders) <= most]
    found = {}
    for folder in directories:
        solutions = {name for digest, name in ours.items() if folder in owners.get(digest, ())}
        others = {other for folders in telling if folder in folders for other in folders} - {folder}
        found[folder] = SameAs(sorted(solutions), [other for other in directories if other in others])
    return found


def _sources(directory: Path) -> Iterator[tuple[str, bool]]:
    """Yield the hash of each source file, and whether learn.toml names the file or its class."""
    commands: Mapping[str, str] = {}
    started: set[Path] = set()
    with suppress(NoFolder, BadFolder):
        commands = StudentFolder(directory).commands()
        # A program may be in a directory that is left out otherwise, like that of a saved solution.
        started = {reference.file for reference in references(StudentFolder(directory))} - {Path(COMMANDS)}
    named = {Path(word).name for word in re.findall(r"[\w./-]+", " ".join(commands.values()))}
    classes = {name.rpartition(".")[2] for name in named}
    for file in {*program_files(directory, commands), *started}:
        if file.suffix == ".jar" or _libraries().intersection(file.parent.parts):
            continue
        is_program = file.name in named or file.stem in classes
        is_source = _SOURCE.fullmatch(file.suffix) or file.name in named
        if is_source and (digest := _hash_file(directory / file, within=directory)):
            yield digest, is_program


@cache
def _libraries() -> frozenset[str]:
    """Return the Python packages of which a folder may have a copy: those that are installed, but not by dts."""
    installed = packages_distributions()
    return frozenset(name for name, sources in installed.items() if not sources[0].startswith("dts"))


def _solutions() -> Iterator[tuple[str, Path]]:
    """Yield our programs with their names: 1.7 for a step, 2-java for a stage in Java, and 2-tiny."""
    for solutions in sorted(_COURSE.glob("stage*/solutions")):
        stage = solutions.parent.name.removeprefix("stage")
        for path in sorted(solutions.glob("*_*.py")):
            yield f"{stage}.{path.stem.rpartition('_')[2]}", path
        for path in solutions.rglob("*.java"):
            yield f"{stage}-java", path
    for stage_number, (package, pattern) in enumerate(_TINY.items(), 1):
        for path in Path(str(files(package))).glob(pattern):
            yield f"{stage_number}-tiny", path


def _starters() -> Iterator[str]:
    for path in _COURSE.glob("**/starters/**/*"):
        if _SOURCE.fullmatch(path.suffix):
            yield from (_hash(translated(path, language)) for language in LANGUAGES)


def _hash_file(path: Path, within: Path | None = None) -> str:
    """Return '' for a file that can't be compared."""
    try:
        # A link in a folder that was handed in may lead anywhere on this machine.
        leads_out = within and not path.resolve().is_relative_to(within.resolve())
        if leads_out or path.stat().st_size > LARGEST_SOURCE:
            return ""
        content = path.read_bytes()
    except OSError:
        return ""
    try:
        return _hash(text_of(content))
    except UnicodeDecodeError:
        # Its comments may be in GBK.
        return _hash(content.decode(errors="ignore"))


def _hash(text: str) -> str:
    plain = text.removeprefix("\ufeff").replace("\r", "\n")
    without_remarks = _DOCSTRING.sub(r"\1", _COMMENT.sub("", plain))
    code = "".join(without_remarks.split())
    return hashlib.sha256(code.encode()).hexdigest() if len(code) >= SHORTEST else ""

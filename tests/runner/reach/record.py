"""The record of the test files that reach each function and template. `make record` renews it.

It is compressed text. A line has a source file, a function in it, and a hexadecimal number with a bit for each test
file. The first line lists the test files in the order of these bits.
"""

import functools
import lzma
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.runner.reach.recording import log_of

REACH = Path(__file__).with_name("functions.txt.xz")
Function = tuple[str, str]
"""A path, and a name like TaskStore.get. The name is empty for a template."""


@dataclass(frozen=True, slots=True)
class Reach:
    test_files: list[str]
    bits: Mapping[str, Mapping[str, int]]
    """For each source file and each of its functions, a bit for each of the test files that reach it."""

    def tests(self, bits: int) -> set[str]:
        return {file for position, file in enumerate(self.test_files) if bits >> position & 1}

    def renewed(self, reached: Mapping[str, Iterable[Function]], existing: Collection[str]) -> Reach:
        """Return a record in which the test files of `reached` have these functions, and deleted ones have none."""
        kept = [file for file in self.test_files if file in existing and file not in reached]
        test_files = sorted([*kept, *reached])
        bit_of = {file: 1 << position for position, file in enumerate(test_files)}

        @functools.cache
        def kept_bits(old: int) -> int:
            return sum(bit_of[file] for file in self.tests(old).intersection(kept))

        bits: defaultdict[str, defaultdict[str, int]] = defaultdict(lambda: defaultdict(int))
        for path, functions in self.bits.items():
            for name, old in functions.items():
                if new := kept_bits(old):
                    bits[path][name] = new
        for file, functions_reached in reached.items():
            for path, name in functions_reached:
                bits[path][name] |= bit_of[file]
        return Reach(test_files, {path: dict(functions) for path, functions in bits.items()})

    def write(self, file: Path) -> None:
        lines = ["\t".join(self.test_files)]
        for path, functions in sorted(self.bits.items()):
            lines.extend(f"{path}\t{name}\t{bits:x}" for name, bits in sorted(functions.items()))
        file.write_bytes(lzma.compress("\n".join(lines).encode()))


def read_reach(file: Path = REACH) -> Reach:
    head, *lines = lzma.decompress(file.read_bytes()).decode().split("\n")
    bits = defaultdict(dict)
    for line in lines:
        path, name, number = line.split("\t")
        bits[path][name] = int(number, 16)
    return Reach(head.split(), dict(bits))


def read_logs(folder: Path, test_files: Iterable[str]) -> dict[str, set[Function]]:
    """Return the functions in the logs of `--reach`."""
    function_of = functools.cache(_function_of)
    reached = {}
    for file in test_files:
        functions = map(function_of, set(log_of(folder, file).read_text().splitlines()))
        reached[file] = {function for function in functions if function and function[0] != file}
    return reached


def _function_of(line: str) -> Function | None:
    """Return None for code that has no name in the source, like a lambda at the top of a module."""
    path, _, name = line.partition(" ")
    if not path.endswith(".py"):
        return path, ""
    return None if "<" in name or "__annotate__" in name else (path, name)

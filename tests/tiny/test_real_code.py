"""The README of each stage leads from its tiny version to three short files of real code."""

import ast
import re

import pytest

from dts_tools.tiny.versions import VERSIONS
from tests.house.pages import ROOT

MOST_LINES = 425

pytestmark = pytest.mark.parametrize("stage", VERSIONS)


def test_three_files_have_about_as_many_lines_as_the_readme_says(stage: int) -> None:
    files = _main_files(stage)
    lines = sum(len((ROOT / file).read_text().splitlines()) for file in files)
    assert len(files) == 3
    assert lines <= MOST_LINES, "move tuning into a file beside them"
    for page in ("README.md", "README.zh-CN.md"):
        (stated,) = re.findall(r"(\d+) (?:lines|行)", _sections(stage, page)[0])
        assert abs(lines - int(stated)) <= 40


def test_the_table_names_code_that_exists(stage: int) -> None:
    tiny, real = _columns(stage)
    assert [(name, file) for name, file in tiny if name not in (ROOT / file).read_text()] == []
    assert [(name, file) for name, file in real if name not in _definitions(file)] == []
    assert set(_main_files(stage)) <= {file for _, file in real}


def test_each_new_part_of_the_tiny_version_has_a_row(stage: int) -> None:
    earlier = {code for number in range(1, stage) for code in _tiny_parts(number).values()}
    new = {place for place, code in _tiny_parts(stage).items() if code not in earlier}
    assert new
    assert new <= set(_columns(stage)[0])


def test_both_languages_name_the_same_places(stage: int) -> None:
    assert _columns(stage, "README.zh-CN.md") == _columns(stage)


def _sections(stage: int, page: str = "README.md") -> list[str]:
    """Return the beginning of the section on the code, and its subsections."""
    (path,) = ROOT.glob(f"stage{stage}_*/{page}")
    return re.split(r"\n## (?:The code|代码结构)\n", path.read_text())[1].split("\n### ")


def _main_files(stage: int) -> list[str]:
    return re.findall(r"^\| `(\S+)` \|", _sections(stage)[0], re.MULTILINE)


def _columns(stage: int, page: str = "README.md") -> list[list[tuple[str, str]]]:
    """Return (name, file) of the places in the tiny version, and of those in the real code."""
    rows = [line.split("|")[1:-1] for line in _sections(stage, page)[1].splitlines() if line.startswith("|")][2:]
    assert all(_places(tiny) and _places(real) and fault.strip() for tiny, real, fault in rows)
    return [[place for row in rows for place in _places(row[column])] for column in (0, 1)]


def _places(cell: str) -> list[tuple[str, str]]:
    """Return (name, file) for each name in a cell. Each file follows its names."""
    words = re.findall(r"`([^`]+)`", cell)
    return [
        (name, next(file for file in words[at:] if "/" in file)) for at, name in enumerate(words) if "/" not in name
    ]


def _definitions(file: str) -> dict[str, str]:
    """Return the code of each function, class and `Class.method`."""
    found = {}
    for node in ast.parse((ROOT / file).read_text()).body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            found[node.name] = ast.unparse(node)
            methods = [child for child in node.body if isinstance(child, ast.FunctionDef)]
            found |= {f"{node.name}.{method.name}": ast.unparse(method) for method in methods}
    return found


def _tiny_parts(stage: int) -> dict[tuple[str, str], str]:
    files = {program.file for program in VERSIONS[stage].programs}
    return {(name, file): code for file in files for name, code in _definitions(file).items() if "." not in name}

"""The tiny versions stay tiny, and the READMEs describe what `dts tiny` has."""

import ast
import re
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from dts_tools.cli.root import root
from dts_tools.demo.engine.texts import LANGUAGES, load
from dts_tools.tiny.shows import TOUR, missing, shows_of
from dts_tools.tiny.versions import VERSIONS
from tests.support.doc_pages import ROOT

LIBRARIES = {"redis", "kazoo", "kafka", "flask", "rpyc"}
FILES = sorted({program.file for version in VERSIONS.values() for program in version.programs})
READMES = [(stage, page) for stage in VERSIONS for page in sorted(ROOT.glob(f"stage{stage}_*/README*.md"))]


def test_every_tiny_file_is_run() -> None:
    there = {str(path.relative_to(ROOT)) for path in ROOT.glob("stage*/tiny/[!_]*.py")}
    assert there | {"stage1_mvp/tiny_agent.py"} == set(FILES)


@pytest.mark.parametrize("file", FILES)
def test_a_tiny_file_has_at_most_80_lines(file: str) -> None:
    assert len((ROOT / file).read_text().splitlines()) <= 80


@pytest.mark.parametrize("file", ["stage1_mvp/tiny_agent.py", "examples/own_parts/sqlite_queue.py"])
def test_a_file_of_about_50_lines_in_the_manual_has_45_to_55(file: str) -> None:
    assert 45 <= len((ROOT / file).read_text().splitlines()) <= 55


@pytest.mark.parametrize("file", FILES)
def test_a_tiny_file_imports_only_the_standard_library_and_the_five_libraries(file: str) -> None:
    nodes = list(ast.walk(ast.parse((ROOT / file).read_text())))
    modules = [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
    modules += [node.module or "." for node in nodes if isinstance(node, ast.ImportFrom)]
    others = {module.partition(".")[0] for module in modules} - sys.stdlib_module_names
    assert others
    assert others <= LIBRARIES


@pytest.mark.parametrize(("stage", "page"), READMES, ids=[f"{stage}-{page.name}" for stage, page in READMES])
def test_a_readme_has_the_tour_and_every_fault_with_a_file_that_prevents_it(stage: int, page: Path) -> None:
    text, shows = page.read_text(), shows_of(stage)
    assert re.findall(r"^> (.+)", text, re.MULTILINE) == [step.command for step in shows[TOUR].steps if step.command]
    rows = dict(re.findall(rf"^\| .+ \| `dts tiny {stage} --show ([\w-]+)` \| (.+) \|$", text, re.MULTILINE))
    assert [TOUR, *rows] == list(shows)
    for prevention in rows.values():
        files = re.findall(r"`(\w+/[\w/.]+)`", prevention)
        assert files
        assert all((ROOT / file).is_file() for file in files)


def test_both_languages_have_all_texts() -> None:
    english, chinese = ({name for name, _ in load("dts_tools.tiny", language).items()} for language in LANGUAGES)
    assert english == chinese
    assert {f"shown.{stage}.{name}" for stage in VERSIONS for name in shows_of(stage)} <= english


@pytest.mark.parametrize(
    ("expected", "absent"),
    [(["a | … paid"], []), (["paid"], ["paid"]), (["…paid", "…paid"], ["…paid"]), (["not a…", "not b"], ["not a…"])],
)
def test_an_expected_line_needs_a_whole_printed_line_of_its_own(expected: list[str], absent: list[str]) -> None:
    assert missing(expected, "a    | has paid\n") == absent


def test_an_unknown_show_is_refused_with_the_known_ones() -> None:
    done = CliRunner().invoke(root, ["tiny", "2", "--show", "nothing"])
    assert done.exit_code == 2
    assert "two-leaders" in done.output


@pytest.mark.parametrize(("language", "reason"), [("en", "has no tiny version"), ("zh-CN", "没有迷你版")])
def test_stage_5_has_no_tiny_version_and_names_its_demo(language: str, reason: str) -> None:
    done = CliRunner().invoke(root, ["tiny", "5", "--lang", language])
    assert done.exit_code == 2
    assert reason in done.output
    assert done.output.splitlines()[-1].startswith("  dts demo 5")

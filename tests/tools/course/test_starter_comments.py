"""Starters have one copy of their code, and their comments in each language."""

import ast
import re
import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from dts_tools.cli.commands.learn import learn
from dts_tools.course.starters import translated
from tests.support.doc_pages import ROOT

COURSE = ROOT / "dts_tools/course"
STARTERS = sorted(
    file
    for pattern in ("starters/*/**/*", "stage*/starters/*")
    for file in COURSE.glob(pattern)
    if file.is_file() and file.parent.name != "__pycache__"
)
COMMENT = re.compile(r'(?:^|\s)#(?!!)(.*)|"""((?s:.*?))"""|(?:^|\s)// (.*)|<!--(.*)-->', re.MULTILINE)
CHINESE = re.compile("[一-鿿]")
each_starter = pytest.mark.parametrize("starter", STARTERS, ids=lambda file: str(file.relative_to(COURSE)))


@each_starter
def test_every_comment_has_its_whole_translation(starter: Path) -> None:
    assert _comments(starter.read_text())
    assert set(_comments(translated(starter, "zh-CN"))) <= set(_translations().values())


def test_every_translation_is_chinese_and_is_used() -> None:
    assert all(CHINESE.search(text) for text in _translations().values())
    assert set(_translations()) == {line for starter in STARTERS for line in _comments(starter.read_text())}


@each_starter
def test_the_code_is_the_same_in_both_languages(starter: Path) -> None:
    english, chinese = translated(starter, "en"), translated(starter, "zh-CN")
    assert english == starter.read_text()
    assert COMMENT.sub("", chinese) == COMMENT.sub("", english)
    if starter.suffix == ".py":
        ast.parse(chinese)


@pytest.mark.parametrize("what", ["python", "java", "sh", "2.2", "4.5"])
@pytest.mark.parametrize(
    ("options", "language"), [([], "zh_CN"), (["--lang", "zh-CN"], "")], ids=["LANGUAGE", "option"]
)
def test_a_chinese_student_gets_chinese_comments(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, what: str, options: list[str], language: str
) -> None:
    monkeypatch.chdir(tmp_path)
    done = CliRunner(env={"LC_ALL": "C.UTF-8", "LANGUAGE": language}).invoke(learn, ["start", what, *options])
    assert done.exit_code == 0
    comments = [line for file in tmp_path.rglob("*.*") for line in _comments(file.read_text())]
    assert comments
    assert all(CHINESE.search(line) for line in comments)


def _comments(text: str) -> list[str]:
    """Return the lines of all comments and docstrings, without the indented examples."""
    lines = (line for groups in COMMENT.findall(text) for line in "".join(groups).splitlines())
    return [line.strip() for line in lines if line.strip() and not line.startswith("    ")]


def _translations() -> dict[str, str]:
    return tomllib.loads((COURSE / "starters/zh-CN.toml").read_text())

"""The explanations of `dts read` agree with the code that it shows, and each stage explains a script that it runs."""

import inspect
import json
import re
from collections.abc import Iterator, Sequence

import pytest
from click.testing import CliRunner

from common.store.core import CoreStore
from dts_tools.cli.root import root
from dts_tools.demo.engine.texts import LANGUAGES, load
from dts_tools.learning_path.reading import SCRIPTS, reading_guide
from dts_tools.learning_path.source import Excerpt
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

STAGES = range(1, 6)
LUA_FOLDER = ROOT / "common/store/scripts"
FILE = re.compile(r"[\w/]+\.(?:py|lua)\b", re.ASCII)
NAME = re.compile(r"`(.+?)`|(\w*_\w+)", re.ASCII)
"""Anything in backticks, or a word with an underscore."""


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("stage", STAGES)
def test_each_name_that_a_text_mentions_is_in_the_code_that_it_explains(stage: int, language: str) -> None:
    explained = _texts_with_their_code(stage, language)
    assert [(name, text) for text, excerpts in explained for name in _names_not_shown(text, excerpts)] == []


def test_a_part_of_a_longer_name_does_not_count_as_shown() -> None:
    shown = [Excerpt("a.py", 1, 1, "self._spooler.write_results()")]
    assert _names_not_shown("`_spooler` writes to `_spool`，由write_result调用", shown) == ["_spool", "write_result"]


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("stage", STAGES)
def test_each_file_that_a_text_mentions_exists(stage: int, language: str) -> None:
    files = {file for text, _ in _texts_with_their_code(stage, language) for file in FILE.findall(text)}
    shown = [ROOT / file for file in reading_guide(stage, language).files]
    folders = [ROOT, LUA_FOLDER, *(file.parent for file in shown)]
    assert [file for file in files if not any((folder / file).is_file() for folder in folders)] == []


@pytest.mark.parametrize(
    ("stage", "caller", "name"),
    [
        (1, "stage1_mvp/agent/", "claim"),
        (2, "stage2_zk/scheduler/", "assign"),
        (3, "stage3_kafka/manager/", "report"),
        (4, "common/service/task_operations.py", "submit"),
    ],
)
def test_a_stage_explains_a_script_that_it_runs(stage: int, caller: str, name: str) -> None:
    call, *lua = reading_guide(stage, "en").script.excerpts
    assert call.file.startswith(caller)
    assert f"_store.{name}(" in call.code
    assert f'"{name}"' in inspect.getsource(getattr(CoreStore, name))
    assert {ROOT / excerpt.file for excerpt in lua} == {LUA_FOLDER / f"{name}.lua"}


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("stage", [1, 2, 3, 4])
def test_each_answer_of_a_script_is_explained(stage: int, language: str) -> None:
    [answers] = [passage for passage in reading_guide(stage, language).script.passages if passage.id == "answers"]
    listed = answers.excerpts[0].code.partition("-- Returns")[2]
    explained = re.findall("`([A-Z_]+)`", answers.text)
    assert set(explained) == set(re.findall("[A-Z_]{2,}", listed))


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("stage", STAGES)
def test_the_terminal_and_the_site_show_the_script_in_short_passages(stage: int, language: str) -> None:
    script = reading_guide(stage, language).script
    command = ["read", str(stage), "--lang", language]
    page = json.loads(CliRunner().invoke(root, [*command, "--json"]).stdout)["text"]
    expected = [script.title, script.introduction, *script.notation.values(), *script.names.values()]
    for passage in script.passages:
        lines = [line for excerpt in passage.excerpts for line in excerpt.code.splitlines()]
        assert len(lines) <= 25
        expected += [passage.text, *lines]
    for output in (CliRunner().invoke(root, command).stdout, page):
        shown = "".join(output.split())
        assert [text for text in expected if "".join(text.split()) not in shown] == []


@pytest.mark.parametrize("language", LANGUAGES)
def test_each_text_about_scripts_is_shown_and_translated(language: str) -> None:
    shown = set()
    for script in (reading_guide(stage, language).script for stage in STAGES):
        shown |= {script.title, script.introduction, script.notation_heading, *script.notation.values()}
        shown |= {passage.text for passage in script.passages}
    assert shown == {text for _, text in load(SCRIPTS, language).items()}
    assert [text for text in shown if bool(re.search("[一-鿿]", text)) != (language == "zh-CN")] == []


@pytest.mark.parametrize(
    ("stage", "number", "code"),
    [(2, 5, "is_stale_leader"), (3, 6, "is_own_attempt"), (4, 5, "duplicate_answer"), (4, 6, "function start(")],
)
def test_the_excerpts_that_texts_cite_by_number_keep_their_place(stage: int, number: int, code: str) -> None:
    assert any(code in excerpt.code for excerpt in reading_guide(stage, "en").comparisons[number - 1].real)


def test_a_script_lists_only_the_notation_that_it_uses() -> None:
    assert list(reading_guide(5, "en").script.notation) == ["local", "require", "or", "Hooks"]


def _texts_with_their_code(stage: int, language: str) -> Iterator[tuple[str, Sequence[Excerpt]]]:
    """Yield each text of a guide with the excerpts that it is about. A general text is about all excerpts."""
    guide = reading_guide(stage, language)
    script = guide.script
    sections = [([guide.interface.text], guide.interface.names, guide.interface.excerpts)]
    sections += [
        ([pair.title, pair.problem, pair.remedy], pair.names, pair.solution + pair.real) for pair in guide.comparisons
    ]
    sections += [([script.title, script.introduction, *script.notation.values()], script.names, tuple(script.excerpts))]
    sections += [([passage.text], {}, passage.excerpts) for passage in script.passages]
    everything = [excerpt for _, _, excerpts in sections for excerpt in excerpts]
    yield guide.introduction, everything
    for texts, legend, excerpts in sections:
        for text in (*texts, *legend.values()):
            yield text, excerpts


def _names_not_shown(text: str, excerpts: Sequence[Excerpt]) -> list[str]:
    code = "\n".join(excerpt.code for excerpt in excerpts)
    names = [quoted or plain for quoted, plain in NAME.findall(FILE.sub("", text))]
    names = [name for name in names if not name.startswith("dts ")]
    return [name for name in names if not re.search(rf"(?<!\w){re.escape(name)}(?!\w)", code)]

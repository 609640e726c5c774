"""`dts read` shows short excerpts of the real code beside the course's last solution."""

import json
import re
import tomllib
from collections.abc import Mapping
from pathlib import Path

import pytest
from click.testing import CliRunner
from rich.cells import cell_len

from dts_tools.cli.root import root
from dts_tools.course.course import lessons, solutions_of
from dts_tools.demo.engine.texts import LANGUAGES, load
from dts_tools.learning_path.layout import DIVIDER, WIDE, guide_lines
from dts_tools.learning_path.reading import DATA, NAMES, reading_guide
from dts_tools.learning_path.source import ExcerptError, Place, cut
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

MOST_LINES = 25
MOST_NOTES = 15
NOTES_FOLDER = ROOT / "dts_tools/learning_path/excerpts/names"
STAGES = range(1, 6)
PYTHON = """\
class Agent:
    @property
    def step(self):
        return 1

def step():
    return 2

def twice(): ...
def twice(): ...
LIMIT: int = 3
"""
LUA = """\
local unused
-- Checks a value.
local function check(value)
  if value then
    return 1
  end
end
"""


@pytest.fixture
def sources(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace the source of dts by three small files."""
    for name, text in {"a.py": PYTHON, "a.lua": LUA, "broken.py": "def ("}.items():
        (tmp_path / name).write_text(text)
    monkeypatch.setattr("dts_tools.learning_path.source.SOURCE_ROOT", tmp_path)


@pytest.mark.parametrize("stage", STAGES)
def test_a_stage_has_six_short_excerpts_of_each_version(stage: int) -> None:
    comparisons = reading_guide(stage, "en").comparisons
    assert len(comparisons) == 6, "the stage's READMEs say six"
    last_solution = set(solutions_of(stage, len(lessons(stage))).values())
    for comparison in comparisons:
        assert {ROOT / excerpt.file for excerpt in comparison.solution} <= last_solution
        assert [excerpt.file for excerpt in comparison.real if re.search("tiny|/tuning/", excerpt.file)] == []
        for side in (comparison.solution, comparison.real):
            lines = sum(len(excerpt.code.splitlines()) for excerpt in side)
            assert lines <= MOST_LINES, f"{comparison.id}: move tuning out of {side[0].label}"


@pytest.mark.parametrize(
    ("stage", "calls"),
    [
        (1, ["redis.call('RPOP'", "subprocess.Popen", "redis.call('PEXPIRE'", "kill_descendants("]),
        (2, ["ephemeral=True", "sequence=True", "callers_epoch < newest"]),
        (3, ["producer.send(", "consumer.poll(", "consumer.commit("]),
        (4, ["flask.request", "app.add_url_rule(", "rpyc.Connection"]),
        (5, [".observe(", "trace_id", "alert: NoLeader", "PageRoute("]),
    ],
)
def test_the_excerpts_show_the_idea_of_their_stage(stage: int, calls: list[str]) -> None:
    code = "".join(excerpt.code for pair in reading_guide(stage, "en").comparisons for excerpt in pair.real)
    assert [call for call in calls if call not in code] == []


@pytest.mark.parametrize("language", LANGUAGES)
def test_each_excerpt_has_a_title_and_two_sentences_in_each_language(language: str) -> None:
    folder = ROOT / DATA.replace(".", "/")
    places, texts = tomllib.loads((folder / "places.toml").read_text()), dict(load(DATA, language).items())
    ids = [f"{stage}.{name}" for stage in STAGES for name in places[str(stage)]]
    sentences = [f"{name}.{part}" for name in ids for part in ("problem", "remedy")]
    others = [
        "solution",
        "real",
        "names",
        "library",
        *(f"{stage}.introduction" for stage in STAGES),
        *(f"{name}.title" for name in ids),
    ]
    others += ["interface", *(f"{stage}.interface" for stage in STAGES)]
    assert (folder / f"{language}.toml").is_file()
    assert {name for name, text in texts.items() if text} == {*sentences, *others}
    assert [name for name in sentences if len(re.findall(r"。|\.(?:\s|$)", texts[name])) != 1] == []


@pytest.mark.usefixtures("sources")
@pytest.mark.parametrize(
    ("place", "label", "code"),
    [
        (Place("a.py", "step"), "a.py:6-7", "def step():\n    return 2"),
        (Place("a.py", "Agent.step"), "a.py:2-4", "@property\ndef step(self):\n    return 1"),
        (Place("a.py", "LIMIT"), "a.py:11", "LIMIT: int = 3"),
        (Place("a.lua", "check", last="if"), "a.lua:2-4", "\n".join(LUA.splitlines()[1:4])),
        (Place("a.py", first="return 2"), "a.py:7", "return 2"),
        (Place("a.lua", first="if value", last="end"), "a.lua:4-6", "if value then\n  return 1\nend"),
        (Place("a.lua", "check"), "a.lua:2-7", LUA.partition("\n")[2].strip()),
    ],
)
def test_an_excerpt_is_found_by_its_name_or_its_quoted_lines(place: Place, label: str, code: str) -> None:
    assert (cut(place).label, cut(place).code) == (label, code)


@pytest.mark.usefixtures("sources")
@pytest.mark.parametrize(
    ("place", "error"),
    [
        (Place("a.py", "Agent.gone"), "0 times"),
        (Place("a.py", "twice"), "2 times"),
        (Place("a.py", first="return"), "2 times"),
        (Place("a.py", first="return 2", last="class"), "0 times"),
        (Place("a.py", "Agent.step", last="return 2"), "0 times"),
        (Place("a.lua", "gone"), "0 times"),
        (Place("gone.py", "step"), "can't read gone.py"),
        (Place("broken.py", "step"), "can't read broken.py"),
    ],
)
def test_a_missing_or_ambiguous_excerpt_is_an_error(place: Place, error: str) -> None:
    with pytest.raises(ExcerptError, match=error):
        cut(place)


@pytest.mark.usefixtures("sources")
def test_a_learner_who_has_changed_a_file_gets_its_name_and_advice() -> None:
    done = CliRunner().invoke(root, ["read", "1", "--lang", "en"])
    assert done.exit_code == 1
    assert "common/contracts/queue.py" in done.stderr
    assert "undo that change" in done.stderr


@pytest.mark.parametrize("columns", [40, 80, WIDE - 1, WIDE, 250])
@pytest.mark.parametrize(("stage", "language"), [(2, "zh-CN"), (5, "en")])
def test_a_terminal_of_any_width_shows_all_the_code(stage: int, language: str, columns: int) -> None:
    guide = reading_guide(stage, language)
    lines = [line.plain for line in guide_lines(guide, columns)]
    assert max(map(cell_len, lines)) <= columns
    assert any(DIVIDER in line for line in lines) == (columns >= WIDE)
    shown = "".join("".join(line.split(DIVIDER)[side] for side in (0, -1) for line in lines).split())
    for excerpt in (excerpt for pair in guide.comparisons for excerpt in pair.solution + pair.real):
        numbered = "".join(f"{number}{line}" for number, line in enumerate(excerpt.code.split("\n"), excerpt.first))
        assert excerpt.label + "".join(numbered.split()) in shown


def test_a_pipe_gets_whole_lines_without_colours(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "200")
    printed = CliRunner().invoke(root, ["read", "1"]).stdout
    line = max(cut(Place("stage1_mvp/agent/scans.py", "RecoveryScan.step")).code.splitlines(), key=len)
    assert f"  {line.strip()}\n" in printed
    assert "\x1b" not in printed
    assert DIVIDER not in printed


def test_the_json_has_the_excerpts_beside_the_text() -> None:
    document = json.loads(CliRunner().invoke(root, ["read", "2", "--json"]).stdout)
    assert list(document) == ["stage", "files", "readme", "text", "excerpts"]
    assert list(document["excerpts"][0]) == ["id", "title", "problem", "remedy", "solution", "real", "names"]
    for excerpt in (excerpt for pair in document["excerpts"] for excerpt in pair["real"]):
        lines = (ROOT / excerpt["file"]).read_text().splitlines()[excerpt["first"] - 1 : excerpt["last"]]
        assert excerpt["code"].split() == " ".join(lines).split()
        assert excerpt["code"] in document["text"]
        assert any(file.endswith(excerpt["file"]) for file in document["files"])


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize(
    ("stage", "name"), [(1, "Queue"), (2, "Registry"), (3, "Bus"), (4, "StoreTaskOperations"), (5, "Report")]
)
def test_a_stage_begins_with_its_interface_in_python(stage: int, name: str, language: str) -> None:
    command = ["read", str(stage), "--lang", language]
    document = json.loads(CliRunner().invoke(root, [*command, "--json"]).stdout)
    for text in (CliRunner().invoke(root, command).stdout, document["text"]):
        before, found, _ = text.partition(f"class {name}(")
        assert found
        assert "lua" not in before.lower()
        assert document["excerpts"][0]["title"] not in before


@pytest.mark.parametrize("name", ["submit", "assign", "start", "report"])
def test_read_prints_a_whole_script(name: str) -> None:
    assert CliRunner().invoke(root, ["read", name]).stdout == (ROOT / f"common/store/scripts/{name}.lua").read_text()


@pytest.mark.parametrize("stage", STAGES)
def test_a_stage_needs_few_notes_on_names(stage: int) -> None:
    notes = [key for key, _ in load(NAMES, "en").items() if key.startswith(f"{stage}.")]
    assert len(notes) <= MOST_NOTES, "rename what a note only translates"


def test_each_note_is_shown_below_code_that_has_its_name() -> None:
    shown = set()
    for stage in STAGES:
        guide = reading_guide(stage, "en")
        sections = [("interface", guide.interface.names, guide.interface.excerpts)]
        sections += [(pair.id, pair.names, pair.solution + pair.real) for pair in guide.comparisons]
        sections.append(("script", guide.script.names, tuple(guide.script.excerpts)))
        for section, legend, excerpts in sections:
            words = {word for excerpt in excerpts for word in re.findall(r"\w+", excerpt.code)}
            shown |= {f"{stage}.{section}.{name}" for name in legend if name in words}
    assert [key for key, _ in load(NAMES, "en").items() if key not in shown] == []


def test_both_languages_have_the_same_notes() -> None:
    english = tomllib.loads((NOTES_FOLDER / "en.toml").read_text())
    chinese = tomllib.loads((NOTES_FOLDER / "zh-CN.toml").read_text())
    assert _note_keys(chinese) == _note_keys(english)


def _note_keys(stages: Mapping[str, Mapping[str, Mapping[str, str]]]) -> list[tuple[str, str, list[str]]]:
    return [(stage, section, list(notes)) for stage in stages for section, notes in stages[stage].items()]


def test_the_terminal_and_the_site_explain_the_names_and_say_where_to_stop() -> None:
    document = json.loads(CliRunner().invoke(root, ["read", "1", "--lang", "en", "--json"]).stdout)
    for text in (CliRunner().invoke(root, ["read", "1", "--lang", "en"]).stdout, document["text"]):
        assert "the hash of messages that were taken and not yet acknowledged" in text
        assert "`common` is a library" in text

"""Scripts are sent with the shared functions that they use, and without the others."""

import re
from pathlib import Path

import pytest

from common.process.plugins import plugin_modules
from common.store import scripts
from common.store.scripts import FOR_ALL, SHARED, STAGE_5, source

SHARED_FILES = {*FOR_ALL, *(name for names in SHARED.values() for name in names)}
FOLDER = Path(scripts.__file__).parent
TEXTS = {str(file.relative_to(FOLDER).with_suffix("")): file.read_text() for file in FOLDER.rglob("*.lua")}
SCRIPTS = [(name, scripts.__name__) for name in sorted(TEXTS.keys() - SHARED_FILES)] + [
    (file.stem, folder.__name__)
    for folder in plugin_modules("scripts")
    for file in sorted(Path(folder.__path__[0]).glob("*.lua"))
]
FUNCTION = re.compile(r"^local function (\w+)", re.MULTILINE)
SHARED_FUNCTIONS = {function for file in SHARED_FILES for function in FUNCTION.findall(TEXTS[file])}


@pytest.mark.parametrize(("name", "folder"), SCRIPTS)
def test_a_script_defines_all_functions_before_it_calls_them(name: str, folder: str) -> None:
    code = re.sub(r"--.*", "", source(name, folder))
    first: dict[str, str] = {}
    for defined, function in re.findall(r"(local function )?(?<![\w.])(\w+)\(", code):
        first.setdefault(function, defined)
    assert [function for function in SHARED_FUNCTIONS if first.get(function) == ""] == []
    assert "stage5." not in code


def test_the_core_marks_each_call_for_stage_5() -> None:
    functions = "|".join(function for file in STAGE_5 for function in FUNCTION.findall(TEXTS[file]))
    for name in TEXTS.keys() - STAGE_5:
        assert not re.findall(rf"(?<![\w.])({functions})\(|stage5\.(?!(?:{functions})\()\w+\(", TEXTS[name]), name


def test_a_script_without_history_has_no_functions_for_it() -> None:
    assert not FUNCTION.findall(source("resign"))
    assert "entry" in FUNCTION.findall(source("report"))


def test_a_blank_line_does_not_cut_a_shared_function(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    whole = "local function twice(n)\n\n  local sum = n + n\n\n-- a comment\n  return sum\n\nend"
    (folder := tmp_path / "spaced_scripts").mkdir()
    (folder / "shared.lua").write_text(f"{whole}\n\n\n-- Not needed.\nlocal function unused()\nend\n")
    (folder / "double.lua").write_text("return twice(2)")
    monkeypatch.syspath_prepend(tmp_path)
    assert source("double", "spaced_scripts") == f"{whole}\n\nreturn twice(2)"

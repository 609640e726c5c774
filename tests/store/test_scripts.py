"""Scripts are sent with the shared functions that they use, and without the others."""

import re
from importlib.resources import files
from pathlib import Path

import pytest

from common.process.plugins import plugin_modules
from common.store import scripts
from common.store.scripts import SHARED, source

SHARED_FILES = {"prelude", "dependencies", "approval", *(name for names in SHARED.values() for name in names)}
TEXTS = {file.name.removesuffix(".lua"): file.read_text() for file in files(scripts).iterdir() if ".lua" in file.name}
SCRIPTS = [(name, scripts.__name__) for name in sorted(TEXTS.keys() - SHARED_FILES)] + [
    (file.stem, folder.__name__)
    for folder in plugin_modules("scripts")
    for file in sorted(Path(folder.__path__[0]).glob("*.lua"))
]
FUNCTION = re.compile(r"^local function (\w+)", re.MULTILINE)


@pytest.mark.parametrize(("name", "folder"), SCRIPTS)
def test_a_script_has_all_functions_that_it_calls(name: str, folder: str) -> None:
    known = {function for file in SHARED_FILES for function in FUNCTION.findall(TEXTS[file])}
    text = source(name, folder)
    code = re.sub(r"--.*|local function \w+", "", text)
    called = {function for function in known if re.search(rf"(?<![\w.]){function}\(", code)}
    assert called <= set(FUNCTION.findall(text))


def test_a_script_without_history_has_no_functions_for_it() -> None:
    assert not FUNCTION.findall(source("lock_reader"))
    assert "entry" in FUNCTION.findall(source("report"))

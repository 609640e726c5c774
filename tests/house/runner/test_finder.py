"""Which test files reach a change, and in which order they run."""

import re
from pathlib import Path

import pytest

from tests.runner import budget
from tests.runner.changed.choice import Choice, in_order, split
from tests.runner.changed.definitions import changed_names, definitions_in
from tests.runner.changed.finder import Finder
from tests.runner.changed.rules import READERS, nearest
from tests.runner.changed.sources import Place, Sources
from tests.runner.git import present_paths
from tests.runner.plan import ROOT
from tests.runner.reach.record import Reach, read_reach
from tests.runner.times import Entry, Record

CART = """
from functools import cache
from shop.limits import MOST as LIMIT

class Cart:
    size: int = 0

    def add(self):
        return self.scripts.call("add", LIMIT)

    def brand_new(self): ...

def show():
    return page("cart.html", _title(), currency())

def _title(): ...

@cache
def currency(): ...
"""
FILES = {
    "shop/cart.py": CART,
    "shop/limits.py": "LEAST = 1\nMOST = 10 * LEAST",
    "shop/moved_here.py": "def pay(): ...",
    "shop/scripts/add.lua": "local Stock = require 'stock'",
    "shop/scripts/stock.lua": "",
    "shop/templates/cart.html": "",
    "shop/templates/row.html": "",
    "shop/words/en.toml": "",
    "other/limits.py": "MOST = 5",
    "shop/unused.py": "from typing import Sequence\ndef show(): ...",
    "docs/cart.md": "",
    "docs/prices.md": "",
    "docs/unread.md": "",
    "tests/test_adding.py": "",
    "tests/test_currency.py": "",
    "tests/test_manual.py": "PAGE = ROOT / 'docs/cart.md'\nMORE = [f'docs/{page}.md' for page in ['prices']]",
    "tests/test_paying.py": "",
    "tests/test_showing.py": "",
}
REACHED = {
    "tests/test_adding.py": [("shop/cart.py", "Cart.add")],
    "tests/test_currency.py": [("shop/cart.py", "currency")],
    "tests/test_deleted.py": [("shop/cart.py", "Cart.add")],
    "tests/test_paying.py": [("shop/was_here.py", "pay")],
    "tests/test_showing.py": [("shop/cart.py", "show"), ("shop/templates/row.html", "")],
}


@pytest.mark.parametrize(
    ("changed", "tests"),
    [
        pytest.param("shop/cart.py Cart.add", "adding", id="a method"),
        pytest.param("shop/cart.py Cart", "adding", id="a field"),
        pytest.param("shop/cart.py Cart.brand_new", "adding", id="a new method"),
        pytest.param("shop/cart.py _title", "showing", id="a new function"),
        pytest.param("shop/cart.py currency", "currency showing", id="a cached function"),
        pytest.param("shop/limits.py LEAST", "adding", id="a constant behind a constant and an alias"),
        pytest.param("shop/unused.py show", "", id="a namesake of a function"),
        pytest.param("other/limits.py MOST", "", id="a namesake of a constant and its module"),
        pytest.param("shop/moved_here.py pay", "paying", id="a function of a moved file"),
        pytest.param("shop/scripts/add.lua", "adding", id="a script"),
        pytest.param("shop/scripts/stock.lua", "adding", id="a module of scripts"),
        pytest.param("shop/templates/row.html", "showing", id="a recorded template"),
        pytest.param("shop/templates/cart.html", "showing", id="a new template"),
        pytest.param("shop/words/en.toml", "adding currency paying showing", id="data beside code"),
        pytest.param("docs/cart.md", "manual", id="a page that a test names"),
        pytest.param("docs/prices.md", "manual", id="a page without its suffix"),
        pytest.param("docs/unread.md", "", id="another page"),
        pytest.param("tests/test_paying.py test_new", "paying", id="a test"),
    ],
)
def test_a_change_finds_the_tests_that_reach_it(tmp_path: Path, changed: str, tests: str) -> None:
    for path, text in FILES.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
    finder = Finder(Sources(tmp_path, FILES), Reach([], {}).renewed(REACHED, REACHED))
    assert finder.tests_of(Place(*changed.split())) == {f"tests/test_{name}.py" for name in tests.split()}


@pytest.mark.parametrize(
    ("old", "new", "names"),
    [
        ('"add"', '"insert"', ["Cart.add"]),
        ("int = 0", "int = 1", ["Cart"]),
        ("@cache\n", "", ["currency"]),
        ("MOST as", "LEAST as", ["LIMIT"]),
        ("def _title", "def _heading", ["_heading", "_title"]),
        ("def show():", "register()\ndef show():", [""]),
        ("def show():", "# Only a comment.\n\n\ndef show( ):", []),
    ],
)
def test_only_the_edited_definitions_have_changed(old: str, new: str, names: list[str]) -> None:
    before = definitions_in(CART.encode(), "cart.py")
    after = definitions_in(CART.replace(old, new).encode(), "cart.py")
    assert changed_names(before, after) == names


def test_a_new_recording_replaces_only_the_functions_of_its_test_files(tmp_path: Path) -> None:
    existing = [*FILES, "tests/test_a_new_one.py"]
    again = {"tests/test_adding.py": [("shop/cart.py", "show")], "tests/test_a_new_one.py": []}
    Reach([], {}).renewed(REACHED, REACHED).renewed(again, existing).write(tmp_path / "record")
    reach = read_reach(tmp_path / "record")
    assert {name: reach.tests(bits) for name, bits in reach.bits["shop/cart.py"].items()} == {
        "currency": {"tests/test_currency.py"},
        "show": {"tests/test_adding.py", "tests/test_showing.py"},
    }


def test_the_cheapest_tests_come_first_but_each_change_gets_its_turn() -> None:
    seconds = {"a.py": 3, "b.py": 1, "c.py": 4, "d.py": 2, "rare.py": 5}
    entries = [Entry(file, "quick", wall, wall) for file, wall in seconds.items()]
    record = Record([*entries, Entry("b.py::test_trial", "4", 60, 60)])
    ordered = in_order([{"a.py", "b.py", "c.py", "d.py"}, {"rare.py"}], record)
    assert [choice.name for choice in ordered] == ["b.py", "d.py", "rare.py", "a.py", "c.py", "b.py::test_trial"]


def test_the_nearest_tests_are_in_the_mirrored_folder_or_above_it() -> None:
    files = {"tests/stage5/test_a.py", "tests/stage5/system/test_b.py", "tests/tools/cli/test_c.py"}
    assert nearest("stage5_ops/system/metrics/store.py", files) == {"tests/stage5/system/test_b.py"}
    assert nearest("dts_tools/cli/root.py", files) == {"tests/tools/cli/test_c.py"}


def test_the_list_is_cut_by_processor_time_by_serial_time_and_by_the_longest_wait() -> None:
    works, timed, waits = Choice("works", machine=40), Choice("timed", serial=40), Choice("waits", wall=70)
    assert split([works, timed, works, timed, waits], 60) == ([works, timed], [works, timed, waits])


@pytest.mark.needs("git history")
def test_each_rule_has_files_and_tests() -> None:
    paths = present_paths(ROOT)
    test_files = budget.test_files()
    assert [pattern for pattern in READERS if not any(re.fullmatch(pattern, path) for path in paths)] == []
    beginnings = [beginning for tests in READERS.values() for beginning in tests]
    assert [one for one in beginnings if not any(file.startswith(one) for file in test_files)] == []

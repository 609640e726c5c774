"""The generated tables in all Markdown files match the code."""

import re

import pytest

from tests.reference.blocks import PAGES, regenerated, table
from tests.reference.tables import GENERATORS

START, END = "<!-- make reference: loud hello -->\n", "<!-- /reference -->\n"


def test_no_generated_table_is_stale() -> None:
    stale = [str(page) for page in PAGES if (text := page.read_text()) != regenerated(text, GENERATORS)]
    assert stale == [], "run `make reference`, and commit its changes"


def test_each_table_is_on_a_page() -> None:
    used = {name for page in PAGES for name in re.findall(r"<!-- make reference: (\w+)", page.read_text())}
    assert used == set(GENERATORS)


def test_only_the_text_inside_a_block_is_replaced() -> None:
    page = f"before\n{START}stale\n{END}after\n"
    assert regenerated(page * 2, {"loud": str.upper}) == page.replace("stale", "\nHELLO\n") * 2


@pytest.mark.parametrize("page", [f"{START}prose\n{START}{END}", END + START, START.replace("loud", "soft") + END])
def test_a_malformed_block_is_refused(page: str) -> None:
    with pytest.raises(ValueError, match="block"):
        regenerated(page, {"loud": str.upper})


def test_a_cell_stays_text() -> None:
    assert table(["head"], [["<id> or\n`<id>` | x"]]).splitlines()[2] == r"| &lt;id> or `<id>` \| x |"

"""Progress in the client, in the test mode and on a terminal."""

import sys
from types import ModuleType
from unittest.mock import Mock

import pytest

from dts_client import Client, TaskProgress, last_progress, progress
from dts_client.testing import LocalTasks
from dts_tools.cli.views.progress import progress_cell
from tests.support.doc_pages import ROOT


@pytest.mark.parametrize(
    ("text", "fraction"),
    [
        *((text, 0.15) for text in ("30/200 orders", "15%", " 15.0 % done", "30 / 200", "3,000/20,000, ok", "3/20行")),
        *(
            (text, None)
            for text in ("order 30/200", "30", "0/0", "3/2", "-5%", "10/12/2026", "2026/10", "9" * 999 + "%")
        ),
    ],
    ids=range(14),
)
def test_only_a_leading_count_or_percentage_is_a_fraction(text: str, fraction: float | None) -> None:
    assert TaskProgress(text).fraction == fraction


def test_the_bar_counts_down_and_shows_no_escape_sequence() -> None:
    value = TaskProgress("1/4 \x1b[2J", 1, "1970-01-01T00:00:00.000Z", 100)
    assert progress_cell(value, 10, short=True).text == r"██░░░░░░ 1/4 \x1b[2J, 1 min 30 s left"
    assert progress_cell(value, 200, short=True).text == r"██░░░░░░ 1/4 \x1b[2J"


def test_the_example_of_the_manual_resumes_in_the_test_mode(monkeypatch: pytest.MonkeyPatch) -> None:
    shop = ModuleType("resuming_shop")
    monkeypatch.setitem(sys.modules, shop.__name__, shop)
    import_order = vars(shop)["import_order"] = Mock(side_effect=[None, OSError, OSError, None, None])
    exec((ROOT / "docs/progress.md").read_text().split("```python")[1].split("```")[0], vars(shop))
    with LocalTasks() as tasks:
        tasks.hold()
        call = shop.import_orders.submit(3)
        before = call.progress
        tasks.run()
        assert (before, call.progress.text, call.progress.attempt) == (None, "3/3 orders", 3)
    assert [order.args[0] for order in import_order.call_args_list] == [1, 2, 2, 2, 3]


def test_the_test_mode_drops_a_long_value_with_a_warning() -> None:
    with LocalTasks(), Client() as client:
        task = client.wait(client.call("dts_client:progress", "x" * 1025))
    assert (task.progress, [warning.kind for warning in task.warnings]) == (None, ["progress-dropped"])


def test_it_does_nothing_outside_of_a_task() -> None:
    progress("1/2")
    assert last_progress() is None

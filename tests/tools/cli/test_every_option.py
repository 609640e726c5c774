"""Each option of `dts submit` reaches the task, and each one of `dts list` the query."""

from collections.abc import Callable
from typing import Any

import click

from dts_tools.cli.commands.submit import submit
from dts_tools.cli.commands.tasks import _query, list_tasks
from dts_tools.cli.submission import fields_of


class Options(dict[str, Any]):
    """Parsed options that remember which of them were read."""

    def __init__(self, values: dict[str, Any]) -> None:
        super().__init__(values)
        self.read: set[str] = set()

    def __getitem__(self, name: str) -> Any:
        self.read.add(name)
        return super().__getitem__(name)

    def get(self, name: str, default: Any = None) -> Any:
        self.read.add(name)
        return super().get(name, default)


def ignored_options(command: click.Command, words: list[str], convert: Callable[[Options], object]) -> set[str]:
    options = Options(command.make_context(command.name, words).params)
    convert(options)
    return options.keys() - options.read - {"as_json", "redis_url"}


def test_each_option_of_submit_reaches_the_task() -> None:
    ignored = ignored_options(submit, ["true"], lambda options: fields_of(options, "id"))
    assert not ignored - {"wait", "follow"}, "add it to _SAME_NAME or fields_of in dts_tools/cli/submission.py"


def test_each_option_of_list_reaches_the_query() -> None:
    ignored = ignored_options(list_tasks, [], _query)
    advice = "pass it to Query in _query, in dts_tools/cli/commands/tasks.py"
    assert not ignored - {"grep", "quick", "limit", "cursor"}, advice

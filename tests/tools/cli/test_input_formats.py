"""Options, files, request bodies and the console's fields follow the same rules."""

import json

import pytest

from dts_tools.output.exit_codes import ExitCode
from stage5_ops.system.pages.fields import submission_of
from tests.tools.cli.conftest import Dts

FILE = "workflowId: 1.10\ntasks:\n  a: {content: x, timeout: 5m}\n  b: {content: y, needs: a, env: {PORT: 80}}\n"


def test_options_take_durations_and_sizes(dts: Dts) -> None:
    options = "--timeout 5m --delay 1h30m --retries 1 --retry-delay 2 --start-by 1d --output-limit 1MiB -e A=1 -e A=1"
    assert dts("submit", "x", *options.split()).exit_code == ExitCode.OK
    (task,) = dts.place.store.page().tasks
    spec = task.spec
    assert (spec.timeout, spec.delay, spec.retry_delay, spec.start_within) == (300, 5400, 2, 86_400)
    assert (spec.output_limit, spec.env) == (2**20, {"A": "1"})


@pytest.mark.parametrize(
    ("options", "message"),
    [
        *(([name, "A=1", name, "A=2"], "'A' is given twice") for name in ("--env", "--tag", "--label", "--limit")),
        (["--args", "[1]", "--args", "[2]"], "more than once"),
        (["--kwargs", '{"a": 1, "a": 2}'], "the key 'a' occurs twice"),
        (["--kwargs", "{'a': 1}"], "JSON needs straight double quotes"),
        (["--args", "[" * 50_000], "more than 200 levels"),
    ],
    ids=lambda value: str(value)[:30],
)
def test_an_option_that_would_lose_a_value_is_refused(dts: Dts, options: list[str], message: str) -> None:
    refused = dts("submit", "--type", "CALL", "shop:charge", *options)
    assert refused.exit_code == ExitCode.USAGE
    assert message in refused.stderr
    assert not dts.place.store.page().tasks


def test_a_dry_run_prints_the_workflow_and_stores_nothing(dts: Dts) -> None:
    assert json.loads(dts("workflow", "submit", "-", "--dry-run", "--json", stdin=FILE).stdout) == {
        "workflowId": "1.10",
        "tasks": {"a": {"content": "x", "timeout": 300}, "b": {"content": "y", "needs": ["a"], "env": {"PORT": "80"}}},
    }
    printed = dts("workflow", "submit", "-", "--dry-run", stdin=FILE).stdout
    assert not dts.place.store.page().tasks
    assert dts("workflow", "submit", "-", stdin=printed).stdout == "1.10\n"
    assert "was submitted before" in dts("workflow", "submit", "-", stdin=FILE).stderr


def test_a_dry_run_shows_no_secret_header(dts: Dts) -> None:
    text = FILE + "notify: {url: 'https://example.com/', on: failed missed, headers: {Authorization: s3cret}}"
    printed = dts("workflow", "submit", "-", "--dry-run", "--json", stdin=text).stdout
    assert json.loads(printed)["notify"]["on"] == ["failed", "missed"]
    assert "s3cret" not in printed


def test_a_task_can_have_several_receivers(dts: Dts) -> None:
    dts("submit", "x", "--notify", "https://example.com/", "--notify", "mailto:ops@example.com")
    (task,) = dts.place.store.page().tasks
    assert task.spec.notify == [{"url": "https://example.com/"}, {"url": "mailto:ops@example.com"}]


def test_the_console_takes_durations_and_refuses_names_given_twice() -> None:
    task, _ = submission_of({"content": "x", "timeout": "1h30m", "needs": "a, b", "outputLimit": "1MiB"}, "")
    assert task
    assert (task.timeout, task.needs, task.output_limit) == (5400, ["a", "b"], 2**20)
    twice = {"env": "A=1\nA=2", "tags": "a:1 a:2", "kwargs": '{"a": 1, "a": 2}'}
    _, wrong = submission_of({"content": "x", "args": "[" * 50_000, **twice}, "")
    assert all("twice" in wrong[name] for name in twice)
    assert "more than 200 levels" in wrong["args"]

"""The PEP 723 header is checked when a task is submitted."""

import pytest

from common.domain.errors import InvalidTask
from common.domain.task import Submission
from common.features.stage5.script_header import ScriptHeader, read_header
from stage5_ops.system.pages.fields import form_values, submission_of
from tests.stage5.agents.dependencies.wheels import script

pytestmark = pytest.mark.long


def test_order_spelling_and_other_tools_make_no_difference() -> None:
    plain = read_header(script("my-lib>=1,<2", "rich", more='requires-python = ">=3.11"'))
    assert plain == ScriptHeader(("my-lib<2,>=1", "rich"), ">=3.11")
    other = script("Rich", "rich", "My_Lib < 2, >= 1", more='requires-python = ">= 3.11"\n[tool.ruff]\nfix = true')
    assert read_header("#!/usr/bin/env -S uv run --script\r\n" + other.replace("\n", "\r\n")) == plain
    assert read_header("\ufeff" + other) == plain


@pytest.mark.parametrize("value", ['"2026-01-31"', "2026-01-31"])
def test_a_date_freezes_the_versions(value: str) -> None:
    assert read_header(script(more=f"[tool.uv]\nexclude-newer = {value}")).exclude_newer == "2026-01-31"


@pytest.mark.parametrize(
    ("content", "error"),
    [
        ("import rich", "no PEP 723 header. Add these three lines.*`# ///`$"),
        (["python", "x.py"], "no PEP 723 header"),
        ("  # /// script\n  # ///", "without indentation"),
        ("\n# /// script\n#dependencies = []\n# ///", "the header in line 2 has no end.*`# ///`$"),
        ("\n# /// script\n# dependencies = [rich]\n# ///", "not valid TOML: .*line 3"),
        (script("a") + "\n" + script("b"), "two headers"),
        (script("a") + script("b"), "two headers"),
        (script("rich >> 1"), "dependencies in the script's header has the invalid value 'rich >> 1'"),
        (script("--index-url=https://example.com"), "invalid value '--index-url"),
        (script("a @ https://example.com/a.whl\n--no-index"), "invalid value"),
        ('# /// script\n# dependencies = "rich"\n# ///', r"invalid value 'rich'; write it like \["),
        (script(more='requires-python = "3.11"'), 'requires-python .* write it like ">=3.11"'),
        (script(more="dependences = []"), "has 'dependences', but"),
        (script(more="tool = 1"), "tool.uv in the script's header"),
        (script(more='[[tool.uv.index]]\nurl = "https://example.com"'), "'tool.uv.index', but .* on the agents$"),
        pytest.param(script("a" * 70_000), "more than 65,536 characters", id="long"),
    ],
)
def test_a_bad_header_is_refused(content: str, error: str) -> None:
    with pytest.raises(InvalidTask, match=f"^dependencies: .*{error}"):
        Submission.of(type="PYTHON", content=content, dependencies="inline")


def test_the_form_of_the_console_takes_the_field_and_shows_errors_beside_it() -> None:
    form = {"type": "PYTHON", "content": script("rich"), "dependencies": "inline"}
    task, _ = submission_of(form, "")
    assert task
    assert form_values(task.model_dump(by_alias=True)) == form
    _, errors = submission_of({**form, "content": "import rich"}, "")
    assert list(errors) == ["dependencies"]
    assert errors["dependencies"].startswith("the script has no PEP 723 header")
    assert list(submission_of({**form, "retries": "-1"}, "")[1]) == ["retries"]

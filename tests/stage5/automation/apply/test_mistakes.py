"""`dts apply` warns where a task would not get the value of a parameter."""

from pathlib import Path

import pytest

from stage5_ops.automation.apply.models import AppliedFile
from stage5_ops.automation.apply.reader import read_files
from tests.stage5.automation.apply.test_files import EXAMPLES

HEAD = "jobId: a\nparams: {db: {}, user: {}}\n"


def warnings(text: str) -> list[str]:
    found, errors = read_files([AppliedFile(name="f", text=text)])
    assert not errors
    return [warning for one in found.values() for warning in one.warnings({})]


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        ("task:\n  content: x\n  env: {DB: $PARAM_DB}", 5, "task.env.DB: $PARAM_DB is passed as plain text"),
        ("task:\n  content:\n  - echo\n  - $PARAM_DB", 6, "plain text"),
        ("task:\n  content: [psql, -c, $PARAM_DB]", 4, "plain text"),
        ("task:\n  content: x\n  cwd: /srv/${PARAM_DB}", 5, "task.cwd: ${PARAM_DB} is"),
        ("task: {content: x, limits: {$PARAM_DB: 1}}", 3, "plain text"),
        ("task:\n  content: |\n    echo $PARAM_DB\n    echo $PARAM_db", 6, "set PARAM_db; did you mean PARAM_DB?"),
        ("task:\n  content: echo $PARAM_USRE", 4, "did you mean PARAM_USER?"),
        ("task:\n  content: echo $PARAM_COUNTRY_CODE", 4, "add it to `params`"),
        ("task:\n  content: dump --db=$db", 4, "did you mean PARAM_DB?"),
        ("task:\n  content: echo '$PARAM_DB'", 4, "use double quotes"),
        ("task:\n  content: echo ${{ params.db }}", 4, "plain text"),
        ("task:\n  type: PYTHON\n  content: os.getenv('PARAM_db')", 5, "did you mean PARAM_DB?"),
        ("task:\n  content: shop.tasks:nightly", 4, "add `type: CALL`"),
        ("workflow:\n  tasks:\n    b: {job: b, params: {db: $PARAM_DB}}", 5, "write {from: NAME}"),
    ],
)
def test_a_mistake_is_named_with_its_line(text: str, line: int, message: str) -> None:
    (warning,) = warnings(HEAD + text)
    assert warning.startswith(f"f:{line}: job a: ")
    assert message in warning


@pytest.mark.parametrize(
    "content",
    [
        "[bash, -ec, 'echo $PARAM_DB']",
        "echo \"'$PARAM_DB'\" ${PARAM_DB}_old $USER",
        "sh -c 'echo $PARAM_DB'",
        "PARAM_X=1; for db in a b; do echo $db $PARAM_X; done",
        "|\n    # $PARAM_OLD\n    cat <<END\n    '$PARAM_DB'\n    END",
        "echo $PARAM_X\n  env: {PARAM_X: a}",
    ],
)
def test_a_correct_script_gets_no_warning(content: str) -> None:
    assert warnings(f"{HEAD}task:\n  content: {content}") == []


def test_the_examples_get_no_warning() -> None:
    assert not any(map(warnings, map(Path.read_text, EXAMPLES.rglob("*.yaml"))))

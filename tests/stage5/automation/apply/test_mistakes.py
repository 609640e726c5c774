"""`dts apply` names the line where a task would not get the value of a parameter."""

from pathlib import Path

import pytest

from common.strategies.lookup import load_strategies
from stage5_ops.automation.apply.models import AppliedFile
from stage5_ops.automation.apply.reader import read_files
from tests.stage5.automation.apply.test_files import EXAMPLES

pytestmark = pytest.mark.long

HEAD = "jobId: a\nparams: {db: {}, user: {}}\n"


def warnings(text: str) -> list[str]:
    found, errors = read_files([AppliedFile(name="f", text=text)])
    assert not errors
    return [warning for one in found.values() for warning in map(one.warning, one.mistakes())]


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        ("task:\n  content: x\n  env: {DB: $PARAM_DB}", 5, "task.env.DB: $PARAM_DB is passed as plain text"),
        ("task:\n  content:\n  - echo\n  - $PARAM_DB", 6, "plain text"),
        ("task:\n  content: [psql, -c, $PARAM_DB]", 4, "plain text"),
        ("task:\n  content: x\n  cwd: /srv/${PARAM_DB}", 5, "task.cwd: ${PARAM_DB} is"),
        ("task: {content: x, limits: {$PARAM_DB: 1}}", 3, "all runs share this key"),
        ("task: {content: x, name: dump $PARAM_DB}", 3, "`name` can't depend on a parameter"),
        ("task: {content: x, tags: {db: $PARAM_DB}}", 3, "`tags` can't depend on a parameter"),
        ("task: {content: x, rates: {$PARAM_DB: 1/s}}", 3, "all runs share this key"),
        ("task:\n  content: |\n    echo $PARAM_DB\n    echo $PARAM_db", 6, "set PARAM_db; did you mean PARAM_DB?"),
        ("task:\n  content: echo $PARAM_USRE", 4, "did you mean PARAM_USER?"),
        ("task:\n  content: echo $PARAM_COUNTRY_CODE", 4, "add it to `params`"),
        ("task:\n  content: dump --db=$db", 4, "did you mean PARAM_DB?"),
        ("task:\n  content: . venv/bin/activate; rm -r /data/$PARAM_USRE", 4, "did you mean PARAM_USER?"),
        ("task:\n  content: dump '{{ db }}'", 4, "plain text"),
        ("task:\n  content: echo '$PARAM_DB'", 4, "use double quotes"),
        ("task:\n  content: echo ${{ params.db }}", 4, "plain text"),
        ("task:\n  content: echo 'use @option.db@'", 4, "@option.db@ is passed as plain text"),
        ("task:\n  content: [dump, '${option.db}']", 4, "${option.db} is passed as plain text"),
        ('task:\n  content: dump "$RD_OPTION_DB"', 4, "set RD_OPTION_DB; did you mean PARAM_DB?"),
        ("task:\n  type: PYTHON\n  content: os.getenv('PARAM_db')", 5, "did you mean PARAM_DB?"),
        ("task: {content: x}\nafter: {job: b, params: {db: '${{ steps.s.outputs.x }}', user: u}}", 4, "{task: s}"),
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
        'find . -print0 | xargs -0 ls > "$TASK_RETURN"\n  returns: lines',
        "sh -c 'echo $PARAM_DB'",
        "echo $RD_OPTION_DB @option.other@\n  env: {RD_OPTION_DB: {from: db}}",
        '|\n    make # > "$TASK_RETURN"',
        "PARAM_X=1; for db in a b; do echo $db $PARAM_X; done",
        "|\n    # $PARAM_OLD\n    cat <<END\n    '$PARAM_DB'\n    END",
        "echo $PARAM_X\n  env: {PARAM_X: a}",
        "echo '{{ x }}'",
        "docker inspect -f '{{.Id}}' web",
        "echo ${PARAM_X:-default} ${PARAM_Y:-} ${TASK_SHARD:-0}",
        'test -z "$PARAM_X" || echo "$PARAM_X"',
        'sed "s/{{db}}/$PARAM_DB/" a.sql',
        "envsubst '$PARAM_DB' < a.sql",
        "[envsubst, $PARAM_DB]",
        "[bash, -co, pipefail, 'dump $PARAM_DB $HOME']",
        'echo "$(psql -c "select \'$PARAM_DB\'")"',
        "awk -v db=shop '{print $db}' f; perl -e 'print $user'",
        ". ./settings; dump $DB $PARAM_FROM_SETTINGS",
        "[jq, --arg, param_x, a, $param_x]",
        "[notify, 'prices are in $USD']",
        "m:f\n  type: CALL\n  kwargs: {subject: 'Report of {{ db }}', labels: {job: db}}",
        "echo \u201chello\u201d",
        "sleep 7200; flock $0 true # dts: ignore[timeout]",
    ],
)
def test_a_correct_script_gets_no_warning(content: str) -> None:
    assert warnings(f"{HEAD}task:\n  content: {content}") == []


def test_the_examples_get_no_warning() -> None:
    assert not any(map(warnings, map(Path.read_text, EXAMPLES.rglob("*.yaml"))))


STEP = HEAD + "workflow:\n  tasks:\n    build: {content: make, returns: json}\n    ship:\n      "
CALL = "type: CALL\n      content: m:f\n      "


@pytest.mark.parametrize(
    ("field", "meant"),
    [
        ("params: {tag: {step: build}}", "{task: build}"),
        ("params: {tag: {Task: build, at: /tag}}", "{task: build}"),
        ("params: {tag: {fromOutput: build}}", "{task: build}"),
        ("params: {tag: {param: db}}", "{from: db}"),
        ("params: {tag: [{task: build}]}", "{task: build}"),
        ("params: {tag: {image: {task: build}}}", "{task: build}"),
        ("params: {tag: '{task: build}'}", "{task: build}"),
        ("params: {tag: '${{ steps.build.outputs.tag }}'}", "{task: build}"),
        ("env: {TAG: '$(tasks.build.results.tag)'}", "{task: build}"),
        ("kwargs: {a: \"{{ ti.xcom_pull(task_ids='build') }}\"}", "{task: build}"),
        ("kwargs: {a: {task: build}}", "{task: build}"),
        ("params: {tag: {taks: build}}", "{task: build}"),
        ("params: {tag: {task: build, default: {step: build}}}", "{task: build}"),
        ("params: {tag: {task: build, default: [{task: build}]}}", "{task: build}"),
        ("onlyIf: {task: build, equals: '${{ steps.build.outputs.s }}'}", "{task: build}"),
        ("onlyIf: {task: build, equals: $PARAM_DB}", "compared as plain text"),
        ("args: [{from: db}]", "{from: db}"),
        ("forEach: [{task: build}]", "{task: build}"),
        ("labels: {role: web.*}", "without patterns"),
        ("labels: {role: '!shop'}", "without patterns"),
        ("labels: {role!: shop}", "without patterns"),
        ("labels: {role: web|db}", "without patterns"),
        ("onEach: ['web[1:3]']", "without patterns"),
    ],
)
def test_plain_data_that_looks_like_a_reference_or_a_pattern_is_named(field: str, meant: str) -> None:
    (warning,) = warnings(STEP + CALL + field)
    assert warning.startswith("f:9: job a: workflow.tasks.ship.")
    assert meant in warning


@pytest.mark.parametrize(
    "field",
    [
        "params: {tag: {task: build}, name: {from: db}}",
        "params: {range: {step: 5m}, step: build}",
        "kwargs: {task: build, mail: {from: user, to: ann}}",
        "env: {DB: {from: db}, FORMAT: '{{ page.output }}'}",
        "labels: {host: web.example.com, language: c++}",
    ],
)
def test_real_references_and_ordinary_data_get_no_warning(field: str) -> None:
    assert warnings(STEP + CALL + field) == []


@pytest.mark.parametrize(
    ("content", "warns"),
    [
        ('date > "$TASK_RETURN"', True),
        ("[sh, -c, 'date | tee ${TASK_RETURN}']", True),
        ("open(os.environ['TASK_RETURN'], 'w')\n  type: PYTHON", True),
        ('date > "$TASK_RETURN"\n  returns: text', False),
        ('date > "${TASK_RETURN:-/dev/null}"', False),
        ('test -z "$TASK_RETURN" || date > "$TASK_RETURN"', False),
    ],
)
def test_a_script_that_needs_returns_is_named(content: str, warns: bool) -> None:
    assert ("set `returns`" in "".join(warnings(f"{HEAD}task:\n  content: {content}"))) == warns


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        *((name[:-1], name) for name in load_strategies({}, installed=())),
        *((name, "round-robin") for name in ("roundrobin", "round_robin", "round-robbin")),
        ("least-loaded", "least-load"),
        ("consistent_hashing", "consistent-hash"),
        ("rnadom", "random"),
    ],
)
def test_a_misspelt_strategy_gets_the_built_in_name(written: str, meant: str) -> None:
    (warning,) = warnings(f"{STEP}content: x\n      strategy: {written}")
    assert f"did you mean {meant}?" in warning


@pytest.mark.parametrize(
    "name", ["round-robin", "cheapest", "least-cost", "least-lag", "my-random", "round-robin2", "weighted-round-robin"]
)
def test_a_built_in_or_custom_strategy_gets_no_warning(name: str) -> None:
    assert warnings(f"{STEP}content: x\n      strategy: {name}") == []

"""What is written counts, or dts says that it doesn't.

For a new field, find the values and the other fields with which it does nothing, or not what its name says. Mend
that or yield a Mistake, and add a row for each case in field_rows/.
"""

import pytest

from common.domain.errors import Rejected
from common.domain.task import Submission
from common.features.workflows.step_spec import WorkflowTaskSpec
from tests.stage5.automation.field_rows import jobs, options, schedules, steps, tasks
from tests.stage5.automation.field_rows.table import Refused, Table, Warned

TABLES = [*tasks.TABLES, *steps.TABLES, *jobs.TABLES, *schedules.TABLES, *options.TABLES]
CASES = [
    pytest.param(table, row, id=f"{table.name}.{row.field}")
    for table in TABLES
    for row in table.rows
    if isinstance(row, Warned)
]


@pytest.mark.parametrize("table", TABLES, ids=lambda table: table.name)
def test_every_field_has_a_row(table: Table) -> None:
    file = table.check.__module__.replace(".", "/")
    advice = (
        f'add a row to the table "{table.name}" in {file}.py: Counts("FIELD", "why it always has an effect"), '
        "or Warned or Refused for each case in which it has none"
    )
    assert {row.field for row in table.rows} == set(table.fields), advice


@pytest.mark.parametrize(("table", "row"), CASES)
def test_a_field_that_would_not_count_is_reported_and_the_right_spelling_is_not(table: Table, row: Warned) -> None:
    try:
        found = {mistake.message: False for mistake in table.check(row.wrong)}
    except (Rejected, TypeError, ValueError) as error:
        found = {str(error): True}

    assert [refused for message, refused in found.items() if row.text in message] == [isinstance(row, Refused)], found
    assert list(table.check(row.right)) == []


def test_a_program_that_sends_every_default_gets_no_warning() -> None:
    task, step = (model(content="true").model_dump(by_alias=True) for model in (Submission, WorkflowTaskSpec))

    assert [*tasks.check_task(task), *steps.check_step(step), *steps.check_step(step | {"onEach": True})] == []

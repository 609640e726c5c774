"""The client can't import the server's models, so it has its own lists of the fields of a task."""

from common.domain.task import Submission, TaskSpec
from common.features import task_hooks
from common.features.workflows import step_spec
from dts_client.options import Options, json_name
from dts_client.testing.records import CHILD_RULES, DEFAULTS, STEP_FIELDS

RECORDS = "dts_client/testing/records.py"


def test_the_options_are_those_of_the_server() -> None:
    not_options = {"type", "content", "http", "args", "kwargs", "encoded", "script_encoding"}
    advice = "add the field to _SharedOptions in dts_client/options.py, like `nice: int | None`"
    assert Options.__optional_keys__ == Submission.model_fields.keys() - not_options, advice


def test_the_test_mode_has_the_fields_and_defaults_of_the_server() -> None:
    defaults = TaskSpec(content="true").model_dump(by_alias=True) | {"content": ""}
    assert defaults == DEFAULTS, f"add the field's JSON name and its default to DEFAULTS in {RECORDS}"
    advice = f"give the field the `child` of its FieldRules in CHILD_RULES in {RECORDS}"
    assert task_hooks.CHILD_RULES == CHILD_RULES, advice


def test_the_test_mode_has_the_fields_of_steps() -> None:
    advice = f"add the field's JSON name to STEP_FIELDS in {RECORDS}"
    assert set(STEP_FIELDS) == set(map(json_name, step_spec.STEP_FIELDS)), advice

"""A workflow with too many steps is refused before its steps are read."""

import json

import pytest

from common.domain.errors import InvalidWorkflow
from common.features.workflows.files import parse_workflow
from common.features.workflows.step_spec import MAX_TASKS
from common.features.workflows.workflow import Workflow


def yaml_with(steps: int) -> str:
    return "tasks:\n" + "".join(f"  s{number}: {{content: ls}}\n" for number in range(steps))


def test_json_is_refused_for_its_count_and_not_for_its_steps() -> None:
    steps = {f"s{number}": {"taskId": "wrong", "timeout": "never"} for number in range(MAX_TASKS + 1)}
    with pytest.raises(InvalidWorkflow, match=r"^tasks: there are 1,001; a workflow has 1 to 1,000 tasks$"):
        Workflow.parse(json.dumps({"tasks": steps}))


def test_yaml_is_not_read_to_its_end() -> None:
    assert len(parse_workflow(yaml_with(MAX_TASKS), "big.yaml").tasks) == MAX_TASKS
    with pytest.raises(InvalidWorkflow, match="a workflow has 1 to 1,000 tasks"):
        parse_workflow(yaml_with(2 * MAX_TASKS) + "  not: [yaml", "big.yaml")

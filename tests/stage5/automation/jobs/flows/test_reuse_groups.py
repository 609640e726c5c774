"""Which stored tasks may share a worker in a sandbox. tests/stage5/agents/sandbox runs them on a server."""

import pytest

from stage5_ops.automation.jobs.flows.reuse_groups import reuse_group
from stage5_ops.base.store.tasks import StoredTask

BY_TOKEN = {"submittedFrom": "1f"}
BY_SCHEDULE = {"job": "report", "jobRevision": "1", "jobStartedBy": "schedule:report"}


def group(task_id: str, fields: dict[str, str]) -> str:
    task = StoredTask({"taskId": task_id, "createdAt": "2027-01-05T10:00:00.000Z", **fields})
    return reuse_group(task, task)


@pytest.mark.parametrize(
    ("fields", "change"),
    [
        (BY_TOKEN, {"project": "shop"}),
        (BY_TOKEN, {"trusted": "1"}),
        (BY_SCHEDULE, {"jobRevision": "2"}),
        (BY_SCHEDULE, {"jobStartedBy": "api-1/hook:github"}),
    ],
)
def test_another_project_trust_revision_or_starter_is_another_group(
    fields: dict[str, str], change: dict[str, str]
) -> None:
    assert group("a", fields) == group("b", fields) != group("b", fields | change)


def test_a_task_of_an_earlier_release_is_a_group_of_its_own() -> None:
    assert group("a", {}) != group("b", {})

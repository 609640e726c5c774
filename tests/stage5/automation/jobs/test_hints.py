"""Fields in another place than dts stores them, and the words of other tools."""

from typing import Any

import pytest

from common.domain.errors import InvalidJob
from dts_client.errors import InvalidTask
from dts_client.options import Options, check_options
from stage5_ops.automation.jobs.model import Job
from tests.stage4.api.conftest import ApiClient
from tests.stage5.automation.jobs.conftest import put

pytestmark = pytest.mark.long

TASK: dict[str, Any] = {"content": "true"}
NOTIFY = {"notify": {"url": "https://example.com/hook", "on": "failed"}}


def with_step(**fields: Any) -> dict[str, Any]:
    return {"workflow": {"tasks": {"a": TASK | fields}}}


@pytest.mark.parametrize(("field", "runs"), [("task", TASK), ("workflow", {"tasks": {"a": TASK}})])
def test_notify_at_the_top_of_a_job_is_that_of_what_it_runs(api: ApiClient, field: str, runs: dict[str, Any]) -> None:
    assert put(api, "job", {field: runs} | NOTIFY)[field]["notify"]["on"] == ["failed"]
    assert put(api, "job", {field: runs | NOTIFY})["revision"] == 1
    assert "in one place" in api("PUT", "/api/v1/jobs/job", {field: runs | NOTIFY} | NOTIFY).json["detail"]


@pytest.mark.parametrize(
    ("job", "hint"),
    [
        (with_step(serial=1), "write 'atOnce' in a task of a workflow that has onEach"),
        (with_step(after="src"), "did you mean 'needs'"),
        (with_step(depends_on=["src"]), "did you mean 'needs'"),
        (with_step(with_items=[1]), "did you mean 'forEach'"),
        (with_step(foreach=[1]), "did you mean 'forEach'"),
        ({"workflow": {"steps": {}}}, "did you mean 'tasks'"),
        ({"task": TASK | {"runs-on": "web"}}, "did you mean `labels: {role: web}`"),
        ({"task": TASK | {"serial": 1}}, "write 'atOnce' in a task of a workflow"),
        ({"task": TASK, "cron": "@daily"}, "write 'cron' inside `schedule`"),
        ({"task": TASK, "hosts": "web"}, "write 'labels' inside the task"),
        ({"task": TASK, "timeout": 5}, "write 'timeout' inside the task"),
        ({"task": TASK, "after": []}, "like `after: orders`"),
    ],
)
def test_a_word_of_another_tool_leads_to_our_field(job: dict[str, Any], hint: str) -> None:
    with pytest.raises(InvalidJob, match=hint):
        Job.of(job)


@pytest.mark.parametrize(
    ("theirs", "ours"), [("queue", "labels"), ("countdown", "delay"), ("eta", "start_at"), ("time_limit", "timeout")]
)
def test_an_option_of_celery_leads_to_ours(theirs: str, ours: str) -> None:
    with pytest.raises(InvalidTask, match=rf"Did you mean {ours}\?"):
        check_options({theirs: 1}, Options.__optional_keys__, "send")

"""A newcomer's first job: its working directory, its date, and whether each of its days counts."""

import html
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from common.executors.context import ExecutorContext
from common.executors.shell import ShellExecutor
from stage5_ops.agents.users.executors import with_note
from stage5_ops.automation.open_work.operations import StoreOpenWork
from tests.common.executors.conftest import Attempt, context, process_groups
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, allow_jobs, put, start
from tests.stage5.automation.jobs.console.sent_forms import sent_by, text_of
from tests.stage5.automation.jobs.console.test_editor import findings, stored
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, Tokens

__all__ = ["context", "process_groups"]
pytestmark = pytest.mark.long

COMMAND = "sh reconcile.sh"
FORM = {"name": "one", "command": COMMAND}
DATE = {"name-0": "day", "type-0": "date"}
NIGHTLY = {"repeat": "daily", "time": "02:30"}
CHINESE = {"Accept-Language": "zh"}


@pytest.fixture(autouse=True)
def _stage_5(backend: ConsoleBackend) -> None:
    allow_jobs(backend)


def execute(backend: ConsoleBackend, task_id: str, context: ExecutorContext) -> str:
    """Run a task of a job as an agent does that has a user for tasks, and return the path of its page."""
    held = backend.run(task_id)
    task = backend.store.get(task_id)
    assert task
    granted = replace(task, job=None, run_variables={"TASK_RUN": "one#1"})
    result = Attempt(ShellExecutor(context), granted).result()
    backend.ends(held, with_note(result, "the task's user is nobody") if result.error else result)
    return f"/tasks/{task_id}"


def paragraph(page: str, element_id: str) -> str:
    found = re.findall(f'id="{element_id}">(.*?)</p>', page)
    return html.unescape(re.sub("</?code>", "", "".join(found)))


def test_the_advice_leads_to_the_field_until_the_job_succeeds(
    browser: Browser, backend: ConsoleBackend, context: ExecutorContext, tmp_path: Path
) -> None:
    (tmp_path / "reconcile.sh").write_text("true")
    (tmp_path / "other").mkdir()
    browser.post("/new-job", **FORM)
    errors_and_corrections = [
        ("工作目录中没有 reconcile.sh", tmp_path / "missing"),
        ("或运行任务的用户 nobody 无权进入", tmp_path / "other"),
        ("工作目录中没有 reconcile.sh", tmp_path),
    ]
    for error, directory in errors_and_corrections:
        run = execute(backend, start(backend, "one"), context)
        page = browser.get(run, **CHINESE).text
        assert error in page
        assert '<a href="/jobs/one/edit#cwd">设置工作目录' in paragraph(page, "directory-advice")
        assert 'class="button main" id="set-directory" href="/jobs/one/edit#cwd"' in page
        form = browser.get("/jobs/one/edit").text
        assert 'id="cwd"' in form
        browser.post("/jobs/one/edit", **sent_by(form) | {"cwd": str(directory)})
        assert "have been changed since" in paragraph(browser.get(run).text, "directory-advice")
    execute(backend, start(backend, "one"), context)
    assert stored(backend, "one")["runs"][0]["status"] == "SUCCESS"


def test_the_advice_fits_the_way_in_which_the_reader_can_change_the_job(
    guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend, context: ExecutorContext
) -> None:
    def advice(token: str, run: str) -> str:
        browser = guarded.browser()
        browser.log_in(token)
        return paragraph(browser.get(run).text, "directory-advice")

    put(backend, "applied", {"task": {"content": COMMAND}}, "ops")
    applied = advice(tokens.admin, execute(backend, start(backend, "applied"), context))
    assert "Add files: [reconcile.sh] below jobId" in applied
    assert "/edit" not in applied
    put(backend, "steps", {"workflow": {"tasks": {"a": {"content": COMMAND}, "b": {"content": "true"}}}})
    run = start(backend, "steps")
    backend.store.promote("leader")
    execute(backend, f"{run}.a", context)
    assert re.search('cwd: /srv/app.*href="/jobs/steps/edit"', advice(tokens.operator, f"/workflows/{run}"))
    assert advice(tokens.viewer, f"/workflows/{run}").strip().endswith("to set its working directory.")


@pytest.mark.parametrize(
    ("command", "advice"),
    [
        ("./reconcile.sh", "Set `cwd` in the job's task to its directory, or add `files: [./reconcile.sh]`"),
        ("sh /nowhere/reconcile.sh", "put it there, or correct the job's command"),
    ],
)
def test_the_error_for_a_terminal_says_how_to_fix_the_job(
    backend: ConsoleBackend, context: ExecutorContext, command: str, advice: str
) -> None:
    put(backend, "one", {"task": {"content": command}})
    task_id = start(backend, "one")
    execute(backend, task_id, context)
    task = backend.store.get(task_id)
    assert task
    assert task.result
    assert advice in task.result.error
    assert "dts submit" not in task.result.error


@pytest.mark.parametrize(
    ("fields", "default"),
    [
        ({"day-0": "yesterday", "default-0": "2027-01-31"}, "yesterday"),
        ({"day-0": "", "default-0": "2027-01-31"}, "2027-01-31"),
        ({"default-0": "昨天"}, "yesterday"),
        ({"default-0": " Today"}, "today"),
        ({"type-0": "text", "day-0": "today", "default-0": "昨天"}, "昨天"),
    ],
)
def test_the_default_of_a_date_is_chosen_or_typed(
    browser: Browser, backend: ConsoleBackend, fields: dict[str, str], default: str
) -> None:
    browser.post("/new-job", **FORM | DATE | fields)
    assert stored(backend, "one")["params"]["day"]["default"] == default
    assert sent_by(browser.get("/jobs/one/edit").text)["day-0"] == (default if default.endswith("day") else "")


def test_chinese_days_are_accepted_in_yaml_and_for_a_run(browser: Browser, backend: ConsoleBackend) -> None:
    text = """
    jobId: one
    params: {day: {type: date, default: 今天}, days: {type: list, of: date, default: [昨天]}}
    schedule: {cron: 0 2 * * *, params: {day: 昨天}}
    task: {content: "true"}
    """
    assert findings(browser.post("/new-job", text=text).text) == []
    job = stored(backend, "one")
    assert [parameter["default"] for parameter in job["params"].values()] == ["today", ["yesterday"]]
    assert job["schedule"]["params"] == {"day": "yesterday"}
    browser.post("/jobs/one/run", revision="1", **{"param-day": "昨天", "param-days": "昨天\r\n今天"})
    values = stored(backend, "one")["runs"][0]["params"]
    assert values["day"] == values["days"][0] < values["days"][1]


@pytest.mark.parametrize(
    ("fields", "kind", "shown"),
    [
        ({}, "last", "makes up for a failure. That is because it has no moving date."),
        (DATE | {"day-0": "yesterday"}, "all", "stays open. That is because its date moves."),
        ({"command": "echo $TASK_SCHEDULED_AT"}, "all", "it reads TASK_SCHEDULED_AT."),
        (DATE | {"day-0": "yesterday", "repair": "last"}, "last", "makes up for a failure."),
        ({"repair": "all"}, "all", "stays open."),
    ],
)
def test_the_form_shows_the_kind_that_the_job_gets(
    browser: Browser, backend: ConsoleBackend, fields: dict[str, str], kind: str, shown: str
) -> None:
    sent = FORM | NIGHTLY | fields
    assert paragraph(browser.post("/new-job/preview", **sent).text, "repair-rule").strip().endswith(shown)
    assert not backend.redis.keys("*work:one")
    browser.post("/new-job", **sent)
    rule = StoreOpenWork.on(backend.service).repair_rule("one")
    assert rule
    assert rule["repair"] == kind
    assert stored(backend, "one").get("repair") == fields.get("repair")


def test_editing_and_copying_keep_the_kind_the_directory_and_rollbacks(
    browser: Browser, backend: ConsoleBackend
) -> None:
    task = PLAIN["task"] | {"cwd": "/srv/app"}
    steps = {"ship": task, "back": task | {"needs": ["ship"], "when": "failure", "undoes": ["ship"]}}
    jobs: dict[str, dict[str, Any]] = {"task": task, "workflow": {"tasks": steps}}
    for kind, work in jobs.items():
        put(backend, kind, {"repair": "all", kind: work})
        for path, action in ((f"/jobs/{kind}/edit", f"/jobs/{kind}/edit"), (f"/new-job?from={kind}", "/new-job")):
            page = browser.get(path).text
            sent = sent_by(page) if kind == "task" else {"text": text_of(page), "revision": "1"}
            assert browser.post(action, **sent).status == 303
        for job in (stored(backend, kind), stored(backend, f"{kind}-copy")):
            assert (job["revision"], job["repair"], job[kind]) == (1, "all", work)

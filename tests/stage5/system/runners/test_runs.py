"""What a runner can do with its jobs, and what it sees of their runs."""

import json
from itertools import islice

import pytest

from common.domain.errors import InvalidTask
from common.domain.result import Reason, Result, failure
from common.domain.status import Status
from stage5_ops.automation.jobs.starting import JobStarter
from tests.stage5.system.runners.world import MARK, Visitor, World

RUNS = "/api/v1/jobs/report/runs"


def listed(runner: Visitor, query: str) -> list[str]:
    """Return the ids of the tasks on all pages."""
    found, cursor = list[str](), ""
    while cursor is not None:
        page = runner.call(f"/api/v1/tasks?{query}" + (f"&cursor={cursor}" if cursor else "")).json
        assert page["tasks"] or not page["nextCursor"]
        found, cursor = [*found, *(task["taskId"] for task in page["tasks"])], page["nextCursor"]
    return found


def test_a_runner_may_not_leave_out_the_followers(runner: Visitor) -> None:
    answer = runner.call(RUNS, "POST", {"params": {"who": "me"}, "followers": False})
    assert answer.status == 403
    assert "only an operator may start a job without its followers" in answer.json["detail"]


def test_a_runner_starts_reads_and_cancels_a_run(world: World, runner: Visitor) -> None:
    task_id = runner.call(RUNS, "POST", {"params": {"who": "me"}}).json["taskId"]
    world.prints(world.run(task_id), "working")
    task = runner.call(f"/api/v1/tasks/{task_id}?logs=100").json
    assert task["job"] == {
        "jobId": "report",
        "number": 6,
        "revision": 1,
        "params": {"who": "me"},
        "startedBy": "api-1/runner",
    }
    assert (task["status"], task["logs"]["text"], task["content"], task["env"]) == ("RUNNING", "working", "", {})
    assert runner.call(f"/api/v1/tasks/{task_id}", "DELETE").status == 202


def test_a_run_takes_no_other_field(world: World, runner: Visitor) -> None:
    before = world.store.counts()
    for field in ("env", "content", "user", "labels", "taskId", "runId", "revision"):
        assert runner.call(RUNS, "POST", {"params": {}, field: "1"}).status == 422, field
    assert world.store.counts() == before


def test_each_runner_has_its_own_request_ids(world: World, runner: Visitor) -> None:
    visitors = [runner, runner, Visitor(world, "colleague"), Visitor(world, "operator")]
    answers = [one.call(RUNS, "POST", {"requestId": "monday"}) for one in visitors]
    assert [one.status for one in answers] == [201, 200, 201, 201]
    assert len({one.json["taskId"] for one in answers}) == 3


def test_lists_have_all_own_runs_and_count_no_others(
    world: World, runner: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    # With so short a search, one through all tasks would return empty pages.
    monkeypatch.setattr("common.features.queries.search.MAX_SCANNED", 3)
    workflow = world.own["workflow"][0]
    own = sorted([*world.own["task"], f"{workflow}.b"])
    newest = listed(runner, "limit=1")
    assert sorted(newest) == own
    assert listed(runner, "limit=2&order=oldest") == newest[::-1]
    assert listed(runner, "job=report-all") == [f"{workflow}.b", f"{workflow}.a"]
    assert listed(runner, "job=zebra-job") == []
    jobs = runner.call("/api/v1/jobs").json
    assert ([one["jobId"] for one in jobs["jobs"]], jobs["total"]) == (["report", "report-all", "report-nested"], 3)


def test_the_runs_of_a_deleted_job_stay_in_the_list(world: World, runner: Visitor) -> None:
    world.jobs.delete_job("report", "admin")
    assert listed(runner, "status=SUCCESS") == [world.own["task"][0]]


def test_why_a_job_cant_start_goes_to_the_log(
    runner: Visitor, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def refuse(*_: object) -> None:
        raise InvalidTask("there is no secret zebra-secret")

    monkeypatch.setattr(JobStarter, "start", refuse)
    form = {"revision": "1"}
    for seen in (runner.call(RUNS, "POST", {}), runner.page("/jobs/report/run", "POST", form)):
        assert (seen.status, "ask an operator" in seen.text, MARK in seen.text) == (422, True, False)
    assert "zebra-secret" in caplog.text


def test_queries_that_name_foreign_objects_find_nothing(world: World, runner: Visitor) -> None:
    task, workflow = world.foreign["task"][0], world.foreign["workflow"][0]
    pages = [
        f"/jobs/report?task={task}",
        f"/jobs/report-all?workflow={workflow}",
        "/jobs?name=report",
        "/jobs?search=output",
    ]
    calls = ["jobs?search=output", "jobs?failing=true", "tasks?name=report", "tasks?tag=job:report", "tasks?job=*"]
    answers = [*map(runner.page, pages), *(runner.call(f"/api/v1/{one}") for one in calls)]
    assert [one.status for one in answers if one.status not in (200, 403, 404)] == []
    assert MARK not in "".join(one.text for one in answers).replace(task, "").replace(workflow, "")


@pytest.mark.parametrize(
    ("result", "shown"),
    [
        (failure(Reason.EXIT_CODE, "exit code 3; ran as the user zebra", exit_code=3), "exit code 3"),
        (failure(Reason.EXIT_CODE, "exit code 127: the task has a PATH, /zebra", exit_code=127), "exit code 127"),
        (failure(Reason.SIGNAL, "ended by SIGTERM; its processes met zebra", exit_code=143), "ended by SIGTERM"),
        (failure(Reason.TIMEOUT, "stopped; ran as the user zebra"), "stopped at its time limit of 3600 s"),
        (Result(Status.SUCCESS, error="warning: zebra has no output"), "an operator can see the details"),
    ],
)
def test_an_error_has_only_how_the_run_ended(world: World, runner: Visitor, result: Result, shown: str) -> None:
    task_id = world.start("report")
    world.redis.hset(world.keys.task(task_id), mapping={"input": "none", "withheld": "zebra-step"})
    world.ends(world.run(task_id), result)
    assert MARK in Visitor(world, "viewer").call(f"/api/v1/tasks/{task_id}").json["error"]
    assert runner.call(f"/api/v1/tasks/{task_id}").json["error"] == shown
    assert MARK not in runner.call("/api/v1/tasks").text + runner.page(f"/tasks/{task_id}").text


def test_an_approval_does_not_say_who_wrote_the_job(world: World, runner: Visitor) -> None:
    world.put("report-approved", task={"content": "true"}, approval={})
    key = world.keys.task(task_id := world.start("report-approved"))
    names = {"writtenBy": ["zebra-author"], "scheduledBy": ["zebra-author"]}
    world.redis.hset(key, "approval", json.dumps(json.loads(str(world.redis.hget(key, "approval"))) | names))
    seen = runner.call(f"/api/v1/tasks/{task_id}")
    assert (seen.json["job"]["approval"]["state"], MARK in seen.text) == ("waiting", False)


def test_the_definition_of_a_foreign_step_can_be_neither_read_nor_guessed(world: World, runner: Visitor) -> None:
    step = world.own["task"][-1]
    world.prints(world.run(step), "working")
    task = runner.call(f"/api/v1/tasks/{step}").json
    assert (task["name"], list(task["tags"]), task["timeout"]) == ("step", ["workflow"], 3600)
    search = "/api/v1/tasks:search?grep=working&"
    for guess in ("name=zebra", "search=zebra-na", "tag=team:zebra-tag", "job=zebra-part"):
        assert step not in runner.call(f"/api/v1/tasks?{guess}").text + runner.call(search + guess).text, guess
    for shown in ("name=step", "job=report-nested"):
        assert (listed(runner, shown), step in runner.call(search + shown).text) == ([step], True)


def test_cancelling_many_tasks_leaves_foreign_ones_alone(world: World, runner: Visitor) -> None:
    own, foreign = world.own["task"][3], world.foreign["task"][3]
    answer = runner.call("/api/v1/tasks:cancel", "POST", {"taskIds": [foreign, own, "none"]})
    assert [one["status"] for one in answer.json["results"]] == [404, 200, 404]
    answer = runner.call("/api/v1/tasks:cancel", "POST", {"filter": {"status": ["PENDING", "RUNNING"]}})
    assert (world.own["task"][2] in answer.text, MARK in answer.text) == (True, False)
    assert world.service.progress([foreign])[0].status is Status.PENDING  # type: ignore[union-attr]


def test_a_damaged_foreign_task_is_not_found(world: World, runner: Visitor) -> None:
    world.redis.set(world.keys.task("damaged"), "text")
    assert [runner.call(f"/api/v1/tasks/damaged{part}").status for part in ("", "/log", "/history")] == [404] * 3


def test_the_console_of_a_runner_has_only_its_pages_and_no_alarms(world: World, runner: Visitor) -> None:
    world.service.around = {"leader": None, "schedulers": []}
    world.service.find_problems(world.store)
    assert "data-known><strong>No scheduler" in Visitor(world, "viewer").page("/").text
    page = runner.page("/").text
    assert [text for text in ("No scheduler", "/problems", "DTS_NOTIFY_URL") if text in page] == []
    assert page.partition('<nav id="menu"')[2].partition("</nav>")[0].count("<a ") == 6


def test_an_open_page_follows_a_run_without_the_shared_marks(
    world: World, runner: Visitor, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr("stage5_ops.console.page_versions.PageVersions.read")
    waiting = world.own["task"][3]
    with runner.client.get(f"/tasks/{waiting}", headers={"X-Live": "1", "X-Live-Since": "0"}) as response:
        lines = response.iter_encoded()
        assert "headline text s-PENDING" in json.loads(next(lines))
        world.run(waiting)
        assert any(f"headline text s-{Status.RUNNING}".encode() in line for line in islice(lines, 50))


def test_the_list_of_runs_has_only_own_runs_and_opens_one_by_its_number(world: World, runner: Visitor) -> None:
    world.put("payroll", task={"content": "true"})
    own, foreign = world.start("report"), world.start("payroll")
    page = runner.page("/runs").text
    assert (own in page, 'data-key="workflow:' in page, foreign in page, MARK in page) == (True, True, False, False)
    assert " #1 / " in runner.page("/runs?steps=true").text
    assert [runner.page(f"/runs?search={job}%231").status for job in ("report", "payroll")] == [303, 200]

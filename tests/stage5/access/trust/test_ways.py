"""Every way of starting work meets every guard. The rows are in ways.py, and the columns in ways_guards.py.

role       the lowest one that gets in. Neither the leader nor a writer to Redis is a caller of the API
secrets    the task has lost its right to a secret: it is refused, or fails at the start gate
revision   its job, which has a secret, was changed: the new revision runs, or the old one is refused.
           `old`: it is a part of an admin's run that has begun
files      which ones it gets after those of its job were changed. Work without a job keeps its own
receivers  it has lost its right to a receiver that is a secret
approval   its job has got an approval
outer      the job around its child run, or the job that it follows, has got an approval by an admin. `asks`: once
features   a scheduler lacks a feature of the task. `earlier`: its definition or first run was refused already
limits     the queue is full. `waits`: the task is created when there is room. `exempt`: it is not a new task,
           or the one item for which a step always has room
trust      who must be an admin for the task to be trusted
"""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from redis import Redis

from stage5_ops.automation.webhooks import routes
from stage5_ops.history.archive.opening import Archive
from tests.stage5.access.trust import ways
from tests.stage5.access.trust.ways_guards import Guards
from tests.stage5.access.trust.ways_site import ADMIN, OPERATOR, Refused, Site
from tests.stage5.automation.notifications.receiver import WebhookReceiver, receiving
from tests.stage5.console.conftest import BOOT

TABLE = """
way             of    role       secrets  revision  files  receivers  approval  outer   features  limits   trust
submit          task  operator   refused  no-job    old    refused    no-job    no-job  refused   refused  sender
group           task  operator   refused  no-job    old    refused    no-job    no-job  refused   refused  sender
batch           task  operator   refused  no-job    old    refused    no-job    no-job  refused   refused  sender
workflow        task  operator   refused  no-job    old    refused    no-job    no-job  refused   refused  sender
workflow        job   operator   refused  new       new    not-sent   asks      no-job  earlier   refused  author
run             job   runner     refused  new       new    not-sent   asks      no-job  earlier   refused  author
run_steps       job   runner     refused  new       new    not-sent   asks      no-job  earlier   refused  author
hook            job   signature  refused  new       new    not-sent   asks      no-job  earlier   refused  always
after           job   no-caller  refused  new       new    not-sent   asks      runs    earlier   waits    author
child           job   no-caller  refused  old       old    not-sent   asks      no-job  earlier   waits    author
grandchild      job   no-caller  refused  old       old    not-sent   asks      asks    earlier   waits    author
item_child      job   no-caller  refused  old       old    not-sent   asks      asks    earlier   waits    author
after_child     job   no-caller  refused  old       old    not-sent   asks      asks    earlier   waits    author
item            task  no-caller  fails    no-job    old    not-sent   no-job    no-job  earlier   exempt   author
item            job   no-caller  fails    old       old    not-sent   asks      no-job  earlier   exempt   author
schedule_time   task  no-caller  fails    no-job    old    not-sent   no-job    no-job  earlier   waits    author
schedule_time   job   no-caller  fails    new       new    not-sent   asks      no-job  earlier   waits    author
schedule_run    task  operator   refused  no-job    old    not-sent   no-job    no-job  earlier   waits    author
schedule_run    job   operator   refused  new       new    not-sent   asks      no-job  earlier   waits    author
backfill        task  operator   refused  no-job    old    not-sent   no-job    no-job  earlier   waits    author
backfill        job   operator   refused  new       new    not-sent   asks      no-job  earlier   waits    author
retry           task  operator   refused  no-job    old    not-sent   no-job    no-job  earlier   exempt   author
retry           job   operator   refused  refused   old    not-sent   asks      no-job  earlier   exempt   author
retry_ids       task  operator   fails    no-job    old    not-sent   no-job    no-job  earlier   exempt   author
retry_ids       job   operator   fails    fails     old    not-sent   asks      no-job  earlier   exempt   author
retry_filter    job   operator   refused  refused   old    not-sent   asks      no-job  earlier   exempt   author
retry_archived  task  operator   refused  no-job    old    not-sent   no-job    no-job  earlier   exempt   author
retry_archived  job   operator   refused  refused   old    not-sent   asks      no-job  earlier   exempt   author
retry_workflow  task  operator   refused  no-job    old    not-sent   no-job    no-job  earlier   exempt   author
retry_workflow  job   operator   refused  refused   old    not-sent   asks      no-job  earlier   exempt   author
retry_steps     job   operator   refused  refused   old    not-sent   asks      no-job  earlier   exempt   author
retry_item      task  operator   refused  no-job    old    not-sent   no-job    no-job  earlier   exempt   author
retry_child     job   operator   refused  refused   old    not-sent   asks      no-job  earlier   exempt   author
retry_nested    job   operator   refused  refused   old    not-sent   asks      asks    earlier   exempt   author
retry_in_child  job   operator   refused  refused   old    not-sent   asks      asks    earlier   exempt   author
retry_follower  job   operator   refused  refused   old    not-sent   asks      runs    earlier   exempt   author
copy_workflow   task  operator   refused  no-job    old    not-sent   no-job    no-job  earlier   refused  author
copy_workflow   job   operator   refused  new       new    not-sent   asks      no-job  earlier   refused  author
copy_steps      job   operator   refused  new       new    not-sent   asks      no-job  earlier   refused  author
from_step       job   operator   refused  new       new    not-sent   asks      no-job  earlier   refused  author
repair          task  operator   refused  no-job    old    not-sent   no-job    no-job  earlier   exempt   author
repair          job   operator   refused  new       new    not-sent   asks      no-job  earlier   exempt   author
left_out_time   job   operator   refused  new       new    not-sent   asks      no-job  earlier   waits    author
left_out_after  job   operator   refused  new       new    not-sent   asks      runs    earlier   waits    author
push            task  no-caller  refused  no-job    old    refused    no-job    no-job  refused   waits    always
replay          task  admin      refused  no-job    old    refused    no-job    no-job  refused   waits    always
"""
HEAD, *ROWS = (line.split() for line in TABLE.strip().splitlines())
QUICK = {"submit-task", "workflow-job", "run-job", "schedule_run-job", "retry-job", "copy_steps-job", "push-task"}
"""The other rows are long tests."""


@pytest.fixture
def server(redis: Redis, tmp_path: Path, local_archive: Archive, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    monkeypatch.setattr(routes, "REFUSAL_TAKES", 0.0)
    found = Site(redis, tmp_path, local_archive)
    yield found
    found.api.close()


@pytest.fixture(scope="module")
def receiver() -> Iterator[WebhookReceiver]:
    with receiving() as found:
        yield found


def case_of(row: list[str]) -> object:
    name = "-".join(row[:2])
    return pytest.param(row, id=name, marks=() if name in QUICK else pytest.mark.long)


@pytest.mark.parametrize("row", [case_of(row) for row in ROWS])
def test_a_way_in_meets_every_guard(server: Site, receiver: WebhookReceiver, row: list[str]) -> None:
    cells = dict(zip(HEAD, row, strict=True))
    guards = Guards(server, receiver, getattr(ways, cells.pop("way")), in_job=cells.pop("of") == "job")
    assert {guard: getattr(guards, guard)() for guard in cells} == cells


FOLDERS = ("common", "stage*", "dts_tools/cli")
STARTS = re.compile(
    r"(?i:store)\b.*\.(submit|retry)$|\b(put_workflow|retry_together|act_on_schedules|add_items)$"
    r"|\b(store_workflow|_?put_copy|_request_runs)$|(JobStarter\(.*|self\._starter)\.start(_caused|_again)?$"
    r"|DeadLetters\.replay$"
)
"""The methods of the store that make tasks pending, and the helpers around them that several ways could share."""
CALLERS = {
    "common/features/workflows/admission.py store_workflow": "workflow",
    "common/features/schedules/operations.py _request_runs": "schedule_run backfill",
    "common/features/schedules/operations.py backfill_schedule": "backfill",
    "common/features/schedules/operations.py run_schedule": "schedule_run",
    "common/service/store_service.py replay_letters": "replay",
    "common/service/task_operations.py retry": (
        "retry retry_ids retry_filter retry_archived retry_item retry_in_child retry_follower"
    ),
    "common/service/task_operations.py submit_all": "submit batch",
    "common/features/workflows/operations.py _put_copy": "copy_workflow copy_steps",
    "common/features/workflows/operations.py submit_again": "copy_workflow copy_steps",
    "common/features/workflows/operations.py retry_failed": "retry_workflow retry_steps retry_child retry_nested",
    "common/features/workflows/operations.py submit_workflow": "workflow",
    "stage1_mvp/agent/intake.py _submit": "push replay",
    "stage2_zk/scheduler/scans/schedules.py _run_due_schedules": "schedule_time",
    "stage5_ops/automation/jobs/flows/children.py _start": "child grandchild item_child after_child",
    "stage5_ops/automation/jobs/flows/followers.py _start": "after",
    "stage5_ops/automation/jobs/flows/items.py _expand": "item",
    "stage5_ops/automation/jobs/flows/items.py advance": "item",
    "stage5_ops/automation/jobs/operations.py run_job": "run run_steps",
    "stage5_ops/automation/jobs/resolver.py _put": "workflow copy_steps",
    "stage5_ops/automation/jobs/starting.py _create": "run run_steps hook after child",
    "stage5_ops/automation/repairs/first_runs.py prepare_first_run": "left_out_after",
    # It gives the schedule no run to start.
    "stage5_ops/automation/pauses/schedules.py _drop_waiting": "",
    "stage5_ops/automation/repairs/first_runs.py _as_scheduled_run": "left_out_time",
    "stage5_ops/automation/repairs/first_runs.py start_caused": "left_out_after",
    "stage5_ops/automation/repairs/starting.py _start_new_run": "repair",
    "stage5_ops/automation/repairs/starting.py start_item": "repair",
    "stage5_ops/automation/reruns/from_step/starting.py start_rerun": "from_step",
    "stage5_ops/automation/reruns/retries.py retry_tasks": "retry retry_ids retry_filter",
    "stage5_ops/automation/reruns/retries.py _retry_without_followers": "retry retry_ids",
    "stage5_ops/automation/webhooks/receiver.py _start_and_audit": "hook",
    "stage5_ops/system/submissions/operations.py _store_and_audit": "group",
}
"""The functions that use one of these, and the rows that try them."""


def test_all_code_that_starts_work_has_a_row() -> None:
    root, found = Path(__file__).parents[4], set()
    words = re.compile(r"submit|retry|_workflow|act_on_schedules|put_copy|_request_runs|[sS]tarter|replay|_items")
    for path in (path for folder in FOLDERS for path in root.glob(f"{folder}/**/*.py")):
        if "executors" in path.parts or not words.search(text := path.read_text()):
            continue
        for function in (node for node in ast.walk(ast.parse(text)) if isinstance(node, ast.FunctionDef)):
            names = (ast.unparse(node) for node in ast.walk(function) if isinstance(node, ast.Attribute | ast.Name))
            if any(STARTS.search(name) for name in names if not name.startswith("super()")):
                found.add(f"{path.relative_to(root)} {function.name}")
    assert found == set(CALLERS), "a new way must call `admit`, and needs a row in TABLE and a line in CALLERS"
    assert {way for rows in CALLERS.values() for way in rows.split()} == {row[0] for row in ROWS}


def store_ship(server: Site, content: str) -> None:
    server.do(ADMIN, "PUT", "secrets/key", value="the-value-of-the-key", jobs=["ship"])
    server.do(ADMIN, "PUT", "jobs/ship", task={"content": content, "secrets": {"KEY": "key"}})


@pytest.mark.parametrize(
    ("author", "named", "gets_secret"),
    [(OPERATOR, "tasks/w.build", False), (OPERATOR, "workflows/w", True), (ADMIN, "tasks/w.build", False)],
)
def test_an_admin_who_retries_one_step_does_not_vouch_for_the_old_script_after_it(
    server: Site, author: str, named: str, gets_secret: bool
) -> None:
    store_ship(server, "./old")
    steps = {"build": {"content": "./build"}, "ship": {"job": "ship", "needs": ["build"]}}
    server.do(author, "POST", "workflows", workflowId="w", tasks=steps)
    assert server.run("w.build", fails=True)
    store_ship(server, "./new")

    server.do(ADMIN, "POST", f"{named}/retry")

    assert server.run("w.build")
    assert bool(server.run("w.ship")) == gets_secret


def test_losing_an_agent_before_the_start_gives_an_old_script_no_secret(server: Site) -> None:
    store_ship(server, "./old")
    run = server.do(OPERATOR, "POST", "jobs/ship/runs", params={})["taskId"]
    assert server.run(run, fails=True)
    store_ship(server, "./new")
    server.do(OPERATOR, "POST", "tasks:retry", taskIds=[run, "another"])

    assert server.backend.assign(run).done
    server.backend.leases.release("agent-1", BOOT)
    assert server.store.requeue([server.backend.task(run)], "AGENT_LOST", "leader", 1) == [("OK", "PENDING")]
    server.backend.agent()

    assert not server.run(run)
    assert f"dts retry {run}" in server.do(ADMIN, "GET", f"tasks/{run}")["error"]


def test_a_damaged_step_does_not_take_the_others_past_the_admission(server: Site) -> None:
    store_ship(server, "./old")
    server.do(OPERATOR, "POST", "workflows", workflowId="w", tasks={"a": {"content": "./a"}, "ship": {"job": "ship"}})
    server.do(OPERATOR, "DELETE", "workflows/w")
    store_ship(server, "./new")
    server.redis.hset(server.keys.task("w.a"), "timeout", "damaged")

    with pytest.raises(Refused, match=r"403 .* dts retry w\.ship"):
        server.do(OPERATOR, "POST", "workflows/w/retry")


def test_a_pushed_task_that_needs_a_missing_one_becomes_a_dead_letter(server: Site) -> None:
    server.redis.lpush(server.keys.tasks_queue, '{"content": "true", "needs": ["missing"]}')
    with pytest.raises(Refused, match="'missing', which does not exist"):
        server.lead()


@pytest.mark.parametrize("claim", [{"trusted": True}, {"job": "deploy"}, {"vouched": "1"}])
def test_no_request_can_claim_trust_or_a_job(server: Site, claim: dict[str, object]) -> None:
    for way in (ways.submit, ways.batch, ways.workflow, ways.run, ways.schedule_run, ways.push):
        with pytest.raises(Refused, match=next(iter(claim))):
            way(ways.Work(server, "claim", {"content": "true", **claim}, OPERATOR, in_job=False))(OPERATOR)

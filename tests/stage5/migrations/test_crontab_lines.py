"""Crontab lines that an earlier release has imported still run as in cron."""

from collections.abc import Sequence
from pathlib import Path

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import InvalidJob, InvalidSchedule
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission
from common.executors.context import ExecutorContext
from common.executors.directory import ShortPathLink
from common.executors.shell import ShellExecutor
from common.features.schedules.operations import StoreSchedules
from common.features.schedules.schedule import Schedule
from common.store.tasks import TaskStore
from dts_tools.crontab.parsing import parse_crontab
from dts_tools.crontab.plan import ImportOptions, plan_import
from stage5_ops.automation.jobs.store import JobStore
from tests.common.executors.conftest import Attempt, task_of
from tests.stage5.automation.open_work.nights import Nights
from tests.support.migrations import migrate
from tests.support.mistakes import by_older_release

COMMAND = "grep absent /dev/null; echo sent >> ledger"
LINE = f"cd; {COMMAND}"
WITH_INPUT = "cd\n{ false; cat >> ledger\n} <<'DTS_INPUT'\nsent\nDTS_INPUT"
IDS = IdGenerator(SystemClock())


def imported(content: str) -> Schedule:
    task = {"content": content, "timeout": 2_592_000}
    return Schedule.of({"cron": "0 3 * * *", "overlap": "allow", "catchUp": "none", "task": task})


def upgrade(store: TaskStore) -> None:
    store.redis.delete("store:format")
    migrate(store)


def ledger_after(contents: Sequence[str | list[str]], home: Path) -> list[str]:
    executor = ShellExecutor(ExecutorContext(home / "work", environ={"HOME": str(home)}))
    statuses = {Attempt(executor, task_of(content)).result().status for content in contents}
    ShortPathLink(home / "work").remove()
    assert statuses == {Status.SUCCESS}
    return (home / "ledger").read_text().split()


@pytest.mark.parametrize("line", [LINE, WITH_INPUT])
def test_jobs_revisions_schedules_and_waiting_tasks_go_on_after_a_failure(
    redis: Redis, tmp_path: Path, line: str
) -> None:
    nights = Nights(redis)
    store, jobs = nights.store, JobStore(nights.store)
    with by_older_release():
        nights.put_job({"jobId": "report", "task": {"content": line}})
        nights.put_job({"jobId": "report", "workflow": {"tasks": {"send": {"content": line}}}})
        StoreSchedules(store).put_schedule("nightly", imported(line), "ann")
    store.submit([Submission.of(task_id="waiting", content=line)], "ann", IDS)
    upgrade(store)
    job, waiting, (schedule,) = jobs.get("report"), store.get("waiting"), store.schedules(["nightly"])
    assert job
    assert waiting
    assert schedule
    assert schedule.schedule.task
    first = jobs.earlier(job, 1)
    assert first
    tasks = [*job.job.tasks.values(), *first.job.tasks.values(), schedule.schedule.task, waiting.spec]
    assert ledger_after([task.content for task in tasks], tmp_path) == ["sent"] * 4
    assert (job.revision, job.digest) == (2, job.job.digest())


def test_trust_and_other_commands_stay_as_they_are(redis: Redis) -> None:
    nights = Nights(redis)
    contents = {"admins": LINE, "operators": LINE, "written": "cd /srv; ls", "bash": ["/bin/bash", "-c", LINE]}
    with by_older_release():
        for job_id, content in contents.items():
            nights.put_job({"jobId": job_id, "task": {"content": content}})
    redis.hset("job:admins", "trusted", str(redis.hget("job:admins", "digest")))
    redis.hset("job:operators", "trusted", "")
    others = [redis.hgetall("job:written"), redis.hgetall("job:bash")]
    upgrade(nights.store)
    assert [job and job.trusted for job in JobStore(nights.store).read(["admins", "operators"])] == [True, False]
    assert [redis.hgetall("job:written"), redis.hgetall("job:bash")] == others


def test_importing_the_same_crontab_again_changes_nothing(redis: Redis) -> None:
    store = TaskStore(redis)
    with by_older_release():
        StoreSchedules(store).put_schedule("grep", imported(LINE), "ann")
    upgrade(store)
    stored = [StoreSchedules(store).schedule("grep")]
    (step,) = plan_import(parse_crontab(f"0 3 * * * {COMMAND}", "UTC"), stored, ImportOptions()).steps
    assert (step.schedule_id, step.action) == ("grep", "keep")


def test_a_file_from_an_earlier_import_is_refused_until_it_names_its_shell(redis: Redis) -> None:
    nights = Nights(redis)
    with by_older_release():
        nights.put_job({"jobId": "report", "task": {"content": LINE}})
    upgrade(nights.store)
    with pytest.raises(InvalidJob, match="add the first line `#!/bin/sh`"):
        nights.put_job({"jobId": "report", "task": {"content": LINE}})
    with pytest.raises(InvalidSchedule, match="add the first line `#!/bin/sh`"):
        StoreSchedules(nights.store).put_schedule("nightly", imported(LINE), "ann")
    nights.put_job({"jobId": "report", "task": {"content": f"#!/bin/sh\n{LINE}"}})
    assert redis.hget("job:report", "revision") == "1"

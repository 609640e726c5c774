"""Lists, counts and searches keep to the caller's projects, wherever the runs are."""

import json
import random
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.query import Query
from common.domain.status import Status
from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from common.features.stage5.teams.indexes import ProjectIndexes
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.features.workflows.workflow import Workflow
from common.service.store_service import StoreService
from common.store.base import Limits
from common.store.tasks import TaskStore
from common.text.timestamps import from_ms
from dts_tools.doctor.indexes import check_indexes
from dts_tools.doctor.task_data import TaskInspector
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.system.projects.operations import StoreProjects
from tests.stage5.console.conftest import BOOT, ConsoleBackend
from tests.stage5.history.archive.reading.history import BROKE, NO_DELAYS, Moves, drain
from tests.stage5.projects import add_projects, member, runner_service

pytestmark = pytest.mark.long

OWNERS = ("billing", "shop", "default")
FAILED = Query((Status.FAILED,))
RANDOM_ID = "7f3c1e9a-52b4-4d08-9c6e-1a2b3c4d5e6f"


class Teams(ConsoleBackend):
    """The id of each run begins with its project."""

    def __init__(self, redis: Redis, archive: Archive | None = None) -> None:
        super().__init__(redis)
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 600)
        if archive:
            self.store = ArchivedStore(redis, self.keys, archive=archive)
            self.service = StoreService(self.store, IdGenerator(SystemClock()))  # type: ignore[assignment]
            self.moves = Moves(self.store, archive)
        self.jobs = StoreJobs.on(self.service)

    def agent(self, name: str = "agent-1") -> None:
        assert self.leases.take(name, BOOT, 600, {"slots": 4, "joined": 1})

    def of(self, *projects: str) -> Any:
        return member(self.service, **dict.fromkeys(projects, "operator"))

    def add(self, task_id: str, project: str, **spec: Any) -> str:
        submission = Submission(content="true", task_id=task_id, project=project, **spec)
        assert self.service.submit_all([submission], "ada")[0].answer.done
        return task_id

    def fail(self, task_id: str) -> str:
        project = str(self.redis.hget(self.keys.task(task_id), "project") or "default")
        self.redis.hset(self.keys.agent_projects, f"{project}-machine", json.dumps({"owner": project}))
        self.ends(self.run(task_id, f"{project}-machine"), BROKE, "disk full\n")
        return task_id

    def start(self, job_id: str) -> str:
        self.jobs.put_job(job_id, Job.of({"task": {"content": "true"}}), "ada")
        return str(self.jobs.run_job(job_id, {}, "ada")["taskId"])

    def fill(self) -> None:
        add_projects(self.store, "billing", "shop")
        workflow = Workflow.of({"tasks": {"a": {"content": "true"}}})
        for number in range(2):
            for project in OWNERS:
                self.fail(self.add(f"{project}-{number}", project))
                self.service.submit_workflow(f"{project}-flow{number}", workflow.in_project(project), "ada")
                self.fail(f"{project}-flow{number}.a")
        for project in OWNERS:
            self.add(f"{project}-waits", project)

    def begin(self, project: str) -> None:
        """Add a project that owns nothing from before now."""
        now = round(self.store.now() * 1000)
        add_projects(self.store, project, since=from_ms(now))
        until(lambda: self.store.now() * 1000 > now + 1)

    def purge(self) -> int:
        return TaskStore(self.redis, self.keys, Limits(retention=0.001)).purge("m1")

    def places(self) -> Iterator[None]:
        """Take the ended runs out of Redis, step by step."""
        yield
        for step in (self.moves.archive, self.moves.evict, self.moves.drop_stubs):
            step()
            yield


def pages(read: Callable[[str], tuple[list[str], str]], *prefixes: str) -> list[str]:
    """Return the ids on all pages. Each cursor must name one of the caller's own runs."""
    found, cursor = read("")
    while cursor:
        assert (cursor.rpartition(":")[2] or prefixes[0]).startswith(prefixes)
        more, cursor = read(cursor)
        found += more
    return found


def listed(service: Any, query: Query, *prefixes: str) -> list[str]:
    def read(cursor: str) -> tuple[list[str], str]:
        page = service.find(query, 2, cursor)
        return [task.task_id for task in page.tasks], page.next_cursor

    return pages(read, *prefixes or [""])


def check_lists(teams: Teams, *projects: str) -> None:
    service, failed = teams.of(*projects), 4 * len(projects)
    for query in (Query(), replace(FAILED, oldest_first=True), replace(FAILED, since=1), Query(search="flow1")):
        own = [task.task_id for task in teams.service.find(query, 50).tasks if task.task_id.startswith(projects)]
        assert own
        assert listed(service, query, *projects) == own
        assert service.count(query) == (len(own), True)
    assert {status: count for status, count in service.counts().items() if count} == {
        Status.FAILED: failed,
        Status.PENDING: len(projects),
    }

    def workflows(cursor: str) -> tuple[list[str], str]:
        found, following = service.workflows(1, cursor)
        return [run["workflowId"] for run in found], following

    def search(cursor: str) -> tuple[list[str], str]:
        page = service.search_output("disk full", Query(), 3, cursor)
        return [match.task.task_id for match in page.matches], page.next_cursor

    assert sorted(pages(workflows, *projects)) == sorted(f"{name}-flow{at}" for name in projects for at in range(2))
    assert sorted(pages(search, *projects)) == sorted(listed(service, FAILED))
    day = service.runs_of_day(1)
    assert day["failedRuns"] == teams.store.failed_lately(projects=projects) == failed
    assert all(failure["taskId"].startswith(projects) for failure in day["failures"])


def test_each_team_lists_and_counts_its_own_runs(redis: Redis) -> None:
    teams = Teams(redis)
    teams.fill()
    for projects in (["billing"], ["default"], ["shop", "default"]):
        check_lists(teams, *projects)
    assert teams.of("unknown").count(Query()) == (0, True)
    until(lambda: teams.purge() == 0 and redis.zcard(teams.keys.all_tasks) == 3)
    assert sorted(redis.keys("project:billing:*:*")) == ["project:billing:tasks:PENDING", "project:billing:tasks:all"]


def test_the_archive_gives_each_team_the_same_answers(
    redis: Redis, archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    teams = Teams(redis, archive)
    teams.fill()
    for _ in teams.places():
        for projects in (["billing"], ["default"], ["billing", "shop"]):
            check_lists(teams, *projects)
    assert teams.store.bring_back(["billing-0", "billing-flow0.a"])
    check_lists(teams, "billing")
    redis.hdel(ArchiveKeys(teams.keys).state, "counted")
    drain(teams.moves.mover.count)
    check_lists(teams, "billing")
    check_lists(teams, "default")
    assert not listed(teams.of("unknown"), Query())

    # Pages that end without a match.
    for name, value in {"FIRST_WINDOW": -1, "FEW": 0, "WINDOWS": ()}.items():
        monkeypatch.setattr(f"stage5_ops.history.archive.sql.lists.finding.{name}", value)
    assert not listed(teams.of("shop"), Query(agents=("billing-machine",)), "shop")

    Mover(teams.store, archive, "m1", replace(NO_DELAYS, archive=-1)).settle()
    assert [teams.of(project).counts()[Status.FAILED] for project in OWNERS] == [2, 0, 0]


def test_the_earlier_runs_of_an_adopted_job_stay_in_default(redis: Redis, archive: Archive) -> None:
    teams = Teams(redis, archive)
    earlier = teams.fail(teams.start("billing-export"))
    teams.begin("billing")
    later = teams.fail(teams.start("billing-export"))
    billing, runner = teams.of("billing"), runner_service(teams.service, "ci", ["*"], "billing")
    for _ in teams.places():
        page = billing.job_runs("billing-export", 1)
        assert ([run["taskId"] for run in page["runs"]], page["cursor"]) == ([later], "")
        assert len(teams.jobs.job_runs("billing-export", 5)["runs"]) == 2  # type: ignore[index]
        assert [billing.job_run("billing-export", number) for number in (1, 2)] == [None, {"taskId": later}]
        assert listed(billing, Query(jobs=("*",))) == listed(runner, Query()) == [later]
        assert listed(teams.of("default"), Query(jobs=("billing-*",))) == [earlier]
        for service in (billing, runner):
            shown = repr([service.jobs(10), service.runs_of_day(1), service.search_output("disk", Query(), 5)])
            assert later in shown
            assert earlier not in shown
        assert not teams.of("default").runs_of_day(1)["rows"]
    assert sum(day["failed"] for day in billing.job_year("billing-export")["days"]) == 1


def test_the_runs_of_a_removed_project_go_neither_to_default_nor_to_its_successor(
    redis: Redis, archive: Archive
) -> None:
    teams = Teams(redis, archive)
    projects = StoreProjects.on(teams.service)
    add_projects(teams.store, "billing")
    teams.fail(teams.add("billing-archived", "billing"))
    teams.moves.drop_stubs()
    teams.fail(teams.add("billing-recent", "billing"))
    redis.delete(teams.keys.agent_projects)
    assert projects.remove_project("billing", "ada").answer.done
    assert teams.of("default").count(Query()) == (0, True)
    teams.begin("billing")
    teams.fail(teams.add("billing-new", "billing"))
    for _ in teams.places():
        for project, own in (("billing", ["billing-new"]), ("default", [])):
            service = teams.of(project)
            assert listed(service, Query()) == listed(service, FAILED) == own
            assert service.count(FAILED) == service.count(replace(FAILED, since=1)) == (len(own), True)
    redis.hdel(ArchiveKeys(teams.keys).state, "counted")
    drain(teams.moves.mover.count)
    assert [who.count(FAILED)[0] for who in (teams.of("billing"), teams.of("default"), teams.service)] == [1, 0, 3]


def test_a_job_does_not_show_the_deleted_run_of_its_earlier_owner(redis: Redis) -> None:
    teams = Teams(redis)
    teams.fail(teams.start("billing-export"))
    teams.begin("billing")
    until(teams.purge)
    assert not teams.of("billing").job("billing-export")["runs"]
    later = teams.fail(teams.start("billing-export"))
    until(teams.purge)
    assert [run["taskId"] for run in teams.of("billing").job("billing-export")["runs"]] == [later]


def test_an_id_that_another_team_uses_again_shows_nothing_of_theirs(redis: Redis, local_archive: Archive) -> None:
    teams = Teams(redis, local_archive)
    add_projects(teams.store, "billing", "shop")
    teams.fail(teams.add(RANDOM_ID, "billing"))
    teams.moves.drop_stubs()
    # A client that writes to Redis directly does not look into the archive.
    teams.fail(ConsoleBackend(redis).submit(RANDOM_ID))
    for _ in teams.places():
        billing = teams.of("billing")
        assert [task.project for task in billing.find(FAILED, 5).tasks] == ["billing"]
        assert not billing.runs_of_day(1)["failures"]
        assert not billing.search_output("disk", Query(), 5).matches


def test_the_start_page_shows_no_foreign_schedule_even_if_a_tag_names_it(redis: Redis) -> None:
    teams = Teams(redis)
    add_projects(teams.store, "billing", "shop")
    for name in ("billing-close", "shop-dump"):
        teams.service.put_schedule(name, Schedule.of({"cron": "0 * * * *", "task": {"content": "true"}}), "ada")
    teams.fail(teams.add("billing-1", "billing", tags={"schedule": "shop-dump"}))
    for number, project in enumerate(("billing", "shop", "shop")):
        teams.add(f"{project}-waits{number}", project)
    teams.store.record_minute()
    assert [row["id"] for row in teams.of("billing").runs_of_day(1)["rows"]] == ["billing-close"]
    assert [run["scheduleId"] for run in teams.of("billing").activity()["upcoming"]] == ["billing-close"]
    scopes = ["billing"], ["default"], ["billing", "shop"]
    assert [teams.of(*projects).activity()["minutes"][0]["PENDING"] for projects in scopes] == [1, 0, 3]


def test_the_few_tasks_of_default_are_found_among_many_others(redis: Redis) -> None:
    teams, chance = Teams(redis), random.Random(1)
    add_projects(teams.store, "billing", "shop")
    keys, own = teams.keys, []
    with redis.pipeline() as pipe:
        for number, project in enumerate(chance.choices(OWNERS, (50, 50, 1), k=1500)):
            place = {f"t{number}": 1_800_000_000_000 + chance.choice([chance.randrange(300), 100])}
            pipe.zadd(keys.all_tasks, place)
            if project == "default":
                own += [(score, name) for name, score in place.items()]
            else:
                pipe.zadd(keys.of_project(project, keys.all_tasks), place).hset(
                    keys.task(f"t{number}"), "project", project
                )
        pipe.execute()
    for rising in (True, False):
        for size in (1, 7, 100):
            found = ProjectIndexes(redis, keys).slices(
                ["default"], [keys.all_tasks], ("-inf", "+inf"), size, rising=rising
            )
            assert found == [sorted(own, reverse=not rising)[:size]]


def test_doctor_finds_and_repairs_the_indexes_of_projects(redis: Redis) -> None:
    teams = Teams(redis)
    teams.fill()
    inspector, ids = TaskInspector(redis, teams.keys), ["billing-0", "billing-1", "ghost", "shop-0"]

    def damaged() -> list[str]:
        return [facts.task_id for facts in inspector.look(ids) if list(check_indexes(facts, teams.keys))]

    redis.zrem("project:billing:tasks:FAILED", "billing-0")
    redis.zadd("project:billing:tasks:RUNNING", {"billing-1": 1, "ghost": 1})
    assert damaged() == ids[:3]
    inspector.mend(inspector.look(ids))
    assert not damaged()
    check_lists(teams, "billing")

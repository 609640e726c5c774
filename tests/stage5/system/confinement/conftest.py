"""A server with the team billing, and another team. Every name and value of the other team contains MARK."""

import re
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry
from redis import Redis

from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from common.registries.redis_lease import RedisLeaseRegistry
from common.service.store_service import StoreService
from stage4_api.api.app import create_app
from stage5_ops.access.secrets.models import SecretChange
from stage5_ops.access.tokens.operations import issue as issue_token
from stage5_ops.agents.enrollment.models import NewJoinToken
from stage5_ops.agents.enrollment.operations import issue
from stage5_ops.agents.enrollment.token_format import JoinToken
from stage5_ops.agents.gateway.endpoints import Endpoints
from stage5_ops.agents.ownership.store import Machines
from stage5_ops.automation.jobs.model import Job
from stage5_ops.base.agent_api.protocol import credential_hash
from stage5_ops.history.archive.moving.mover import Mover, Timing
from stage5_ops.history.archive.opening import Archive
from stage5_ops.system.metrics.api import routes as metric_routes
from stage5_ops.system.pages.blueprint import add_to
from stage5_ops.system.problems.finding.finder import ProblemFinder
from stage5_ops.system.problems.operations import StoreProblems
from stage5_ops.system.problems.scan import ProblemScan
from tests.stage5.access.secrets.conftest import add_keyring, key_file
from tests.stage5.agents.gateway.rig import Agent
from tests.stage5.agents.ownership.conftest import INFO
from tests.stage5.console.conftest import CALM
from tests.stage5.history.artifacts.conftest import CLOCK, Machine, System, files
from tests.stage5.projects import add_projects, member
from tests.stage5.system.runners.world import MARK, Visitor
from tests.support.stored_bundles import packed

YEARLY = {"cron": "0 0 1 1 *"}
MARKED_ENTRIES = """
local readers = {
  hash = { 'HKEYS' }, list = { 'LRANGE', 0, -1 }, set = { 'SMEMBERS' }, zset = { 'ZRANGE', 0, -1 }, string = { 'MGET' },
}
local found = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local kind = redis.call('TYPE', key).ok
  local reader = readers[kind]
  for _, item in ipairs(reader and redis.call(reader[1], key, unpack(reader, 2)) or {}) do
    local entry = { key, item, kind == 'hash' and redis.call('HGET', key, item) or '' }
    if string.find(table.concat(entry, ' '), ARGV[1], 1, true) then
      table.insert(found, entry)
    end
  end
end
return found
"""
"""One test reads all keys after each operation, which would take most of its time without a script."""


class Teams(System):
    """`own` and `foreign` have the ids of things by their kind. The other team has the project `theirs`."""

    def __init__(self, redis: Redis, archive: Archive, home: Path, stack: ExitStack, theirs: str) -> None:
        super().__init__(redis, archive, home, stack, api_require_token=True)
        add_keyring(self.store, key_file(home / "keys"))
        self.mover = Mover(self.store, archive, "test", Timing(output=0, retention=0, archive=1e10))
        self.mover.settle()
        cluster: Any = CALM
        finder = ProblemFinder(self.store, self.settings, lambda: cluster)
        scan = ProblemScan(self.store, finder.find, self.settings, CLOCK, "manager-1")
        self.service = StoreService(self.store, self.ids, groups=[partial(StoreProblems, current=scan.current)])
        # The leases must outlast a slow test.
        self.endpoints = Endpoints(self.service, 3600)
        add_projects(self.store, "billing", "lender", *{theirs} - {"default"})
        self.theirs, self.secrets = theirs, dict[str, str]()
        self.token("root", "admin")
        self.token("ann", "admin", "billing")
        self._lent = self._machine("lent", member(self.service, lender="admin"), {}, "billing", theirs)
        self.own, self.foreign = self._fill("billing", "billing"), self._fill(MARK, theirs)
        more = metric_routes(CollectorRegistry(), RedisLeaseRegistry(redis, self.store.keys, 10, CLOCK))
        self.app = create_app(self.service, self.settings, CLOCK, self.ids, ready=str, more=more)
        add_to(self.app, self.settings)
        stack.callback(self.app.stop)

    def token(self, name: str, role: str, *projects: str, jobs: tuple[str, ...] = ()) -> None:
        created = issue_token(
            self.service, name, role, None, "cli", projects=projects, all_projects=not projects, jobs=jobs
        )
        assert created
        self.secrets[name] = created["token"]

    def visitor(self, name: str) -> Visitor:
        return Visitor(self, name)  # type: ignore[arg-type]

    def _machine(self, name: str, admin: Any, labels: dict[str, str], *guests: str) -> Agent:
        agent, token = Agent(self, name), issue(admin, NewJoinToken(labels=labels, uses=2), name)["token"]
        admin_of_server: Any = self.service
        admin_of_server.join_agent(name, JoinToken.parse(token).digest, credential_hash(agent.credential), name)
        agent.ask("lease", info=INFO | {"host": f"{name}-host"})
        for guest in guests:
            Machines(self.store).change(name, "offer", guest, "test")
            Machines(self.store).change(name, "accept", guest, "test")
        return agent

    def _fill(self, team: str, project: str) -> dict[str, list[str]]:
        """Give a team one thing of each kind, and runs in all states."""
        admin: Any = self.service if project == "default" else member(self.service, **{project: "admin"})
        by, name, hook = f"api/{team}-lead", f"{team}-thing", f"https://example.com/{team}-hook"
        self.token(name, "operator", project)
        agent = self._machine(name, admin, {"pool": name})
        admin.put_secret(name, SecretChange(value=f"{team}-value-of-some-length", jobs=["*"]), by)
        # Everybody may see the calendars of default.
        calendar = "office" if project == "default" else name
        admin.put_calendar(calendar, {"weekend": ["SUN"]}, f"api/{calendar}")
        bundle = packed({f"{team}.sh": team.encode()}).upload(admin)
        task = {"content": f"./{team}-command", "env": {"A": name}, "notify": hook, "limits": {"db": 9}}
        jobs = {
            name: {
                "task": task,
                "schedule": YEARLY | {"calendar": calendar},
                "hook": {"secret": name},
                "repair": "all",
            },
            f"{team}-release": {"task": task, "approval": True, "files": bundle},
            f"{team}-steps": {"workflow": {"tasks": {"a": task, "b": {"job": name, "needs": ["a"]}}}},
        }
        for job_id, fields in jobs.items():
            assert admin.put_job(job_id, Job.of(fields), by, admin=True).answer.done
            assert admin.run_job(job_id, {}, by, run_id=f"{job_id}-run")["answer"] == "OK"
        admin.put_schedule(f"{team}-nightly", Schedule.of(YEARLY | {"task": task | {"labels": {"no": name}}}), by)
        admin.submit_workflow(name, Workflow.of({"tasks": {"a": task}}), by)
        tasks = [f"{team}-{state}" for state in ("waiting", "running", "guest")]
        admin.submit_all([Submission.of(task_id=task_id, **task) for task_id in tasks], by)
        agent.write(agent.running(tasks[1]), 0, f"{team}-output")
        self._lent.write(self._lent.running(tasks[2]), 0, f"{team}-output")
        agent.write(attempt := agent.running(f"{name}.a"), 0, f"{team}-output")
        agent.end(attempt, outputBytes=len(f"{team}-output"))
        machine = Machine(self, agent)
        machine.ran(f"{name}-run", files(report=team.encode()), fails=True)
        machine.upload()
        admin.test_receiver(name, hook, {}, by)
        joins = [token["tokenId"] for token in admin.list_join_tokens() if name in token["labels"].values()]
        return dict.fromkeys(("agent", "calendar", "name", "notification"), [name]) | {  # noqa: RUF024
            "task": [*tasks, f"{name}-run", f"{name}.a", f"{team}-release-run", f"{team}-steps-run.b"],
            "workflow": [name, f"{team}-steps-run"],
            "job": [*jobs],
            "schedule": [name, f"{team}-nightly"],
            "bundle": [bundle],
            "token": joins,
            "project": [team],
        }

    def of_theirs(self) -> set[tuple[str, ...]]:
        """Return everything in Redis that has the mark, except for the watches of streams, and billing's own names."""
        found: Any = self.redis.eval(MARKED_ENTRIES, 0, MARK)
        return {tuple(entry) for entry in found if not re.search("watches|[@:]billing", str(entry))}


@pytest.fixture
def theirs() -> str:
    return MARK


@pytest.fixture
def teams(
    redis: Redis, local_archive: Archive, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, theirs: str
) -> Iterator[Teams]:
    # A stream without output then sends its second part at once.
    monkeypatch.setattr("stage4_api.api.more_routes.output.KEEPALIVE_EVERY", 0.0)
    monkeypatch.setattr("stage5_ops.automation.webhooks.routes.REFUSAL_TAKES", 0.0)
    # Otherwise a warning could come from the list of agents that was read before all had joined.
    monkeypatch.setattr("common.features.queries.documents.FRESH", 0.0)
    with ExitStack() as stack:
        yield Teams(redis, local_archive, tmp_path, stack, theirs)

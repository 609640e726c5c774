"""A store with running attempts that wait for their agent, and a scan for lost agents that the test steps."""

from datetime import datetime

from redis import Redis

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.result import Reason, Result, failure
from common.domain.status import Answer
from common.domain.task import Task
from common.store.assign import Assignment
from common.store.keys import Keys
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from stage2_zk.scheduler.scans.lost_agents import WAITING_RETRY_INTERVAL, LostAgentScan
from tests.stage2.conftest import EPOCH, LeaderHarness

PAST = "2001-01-01T00:00:00.000Z"
WAYS = ("AGENT_STOPPED", "FENCED", "AGENT_LOST", "no lease", "not in its heartbeat")
"""How a running attempt can be interrupted."""


class Outage(LeaderHarness):
    """The agent db1 has a lease as boot b."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        super().__init__(redis, keys)
        self.lost_scan = LostAgentScan(self.store, self.registry, self.term, agents=self.live.agents, clock=self.clock)
        self.boot("b")

    def boot(self, boot: str, agent: str = "db1", **lease: str) -> None:
        assert self.leases.take(agent, boot, 60, {"slots": 4, "grace": "5", **lease})
        self.registry.put(agent, {"boot": boot, "slots": 4, "types": ["SHELL"]})

    def run(self, count: int = 1, agent: str = "db1", **spec: object) -> list[Task]:
        """Submit and start tasks, by default with `wait`."""
        task_ids = self.submit(count, **{"on_agent_lost": "wait", **spec})
        self.store.promote("leader")
        return self.start(task_ids, agent, "b")

    def start(self, task_ids: list[str], agent: str, boot: str) -> list[Task]:
        given = self.store.assign([Assignment(task_id, agent, boot, 10_000) for task_id in task_ids], "leader", EPOCH)
        attempts = [Attempt(one, number, agent, boot) for one, (_, number) in zip(task_ids, given, strict=True)]
        granted = self.store.start(attempts, agent, boot)
        assert {answer for answer, _ in granted} == {Answer.OK}
        return [task for _, task in granted if task]

    def end(self, task: Task, result: Result) -> None:
        self.store.report([FinishedAttempt(task, result, LogChunk(task, 0, ""))], task.agent)

    def cut_off(self, agent: str = "db1") -> None:
        self.redis.delete(self.keys.agent(agent))
        self.registry.put(agent, None)

    def scan(self) -> None:
        self.look()
        self.clock.ahead += WAITING_RETRY_INTERVAL
        self.lost_scan.step()

    def status(self, task: Task) -> str:
        return self.task(task.task_id).status

    def last_entry(self, task: Task) -> dict[str, object]:
        return self.store.history(task.task_id)[-1]


def seconds(stamp: str) -> float:
    return datetime.fromisoformat(stamp).timestamp()


def interrupt(outage: Outage, task: Task, way: str) -> None:
    if way == "no lease":
        outage.cut_off()
        outage.scan()
    elif way == "not in its heartbeat":
        outage.store.requeue([task], "STUCK", "leader", EPOCH)
    else:
        outage.end(task, failure(Reason(way), "interrupted"))


def violated(outage: Outage) -> list[str]:
    report = check_all_histories((outage.redis, outage.keys), CheckSettings(0), RecordPaths())
    return [one.invariant.name for one in report.outcomes if one.count]

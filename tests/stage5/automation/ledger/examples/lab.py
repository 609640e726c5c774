"""A real system for short stories. It begins at noon on Monday, 1 March 2027, and its commands end at once.

Times are written like `03-02T12`, and days like `03-02`.
"""

from datetime import datetime
from itertools import count

from redis import Redis

from stage5_ops.automation.repairs.closing import StoreClosing
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.ledger.releases import new_system
from tests.stage5.automation.ledger.setups import HOUR, Document

YESTERDAY = {"day": {"type": "date", "default": "yesterday"}}
TODAY = {"day": {"type": "date", "default": "today"}}
OTHER_PARAMS = {"region": {"default": "eu"}, "batch": {"type": "integer", "default": 500}}
ONCE = {"once": ["day", "region"]}


def at(time: str) -> int:
    return int(datetime.fromisoformat(f"2027-{time}:00Z").timestamp())


def daily(hour: int, zone: str = "UTC", **fields: object) -> Document:
    return {"cron": f"0 {hour} * * *", "timezone": zone, **fields}


def job(job_id: str, **fields: object) -> Document:
    """Its command is ./JOB_ID, unless it has a workflow."""
    task = {} if "workflow" in fields else {"task": {"content": f"./{job_id}"}}
    return {"jobId": job_id, **task, **fields}


def steps(**tasks: Document) -> Document:
    return {"tasks": {name: task if "job" in task else {"content": f"./{name}"} | task for name, task in tasks.items()}}


HOURLY = {"cron": "0 * * * *", "timezone": "UTC"}
PAY = job("pay", params=YESTERDAY | OTHER_PARAMS, schedule=daily(2))
PAY_TODAY = PAY | {"params": TODAY | OTHER_PARAMS}
MAIL = job("mail", params=TODAY, after={"job": "pay", "params": {"day": {"from": "day"}}})
US = daily(8, job="pay", params={"region": "us"})


class Lab:
    def __init__(self, redis: Redis) -> None:
        self.now = at("03-01T12")
        self.system = new_system(redis, self.now)
        self.log: list[str] = []
        """The commands that have succeeded, like `pay 03-01`."""
        self._numbers = count(1)

    def put(self, *jobs: Document) -> None:
        for document in jobs:
            assert not (problem := self.system.put_job(document)), problem

    def schedule(self, schedule_id: str, document: Document) -> None:
        assert not (problem := self.system.put_schedule(schedule_id, document)), problem

    def jump(self, time: str) -> None:
        """Let time pass while all services are down."""
        self.now = at(time) + 60
        self.system.move_clock(self.now)

    def until(self, time: str, broken: str = "") -> None:
        """Work until this time. The commands in `broken` fail."""
        for now in range(self.now - self.now % HOUR + HOUR, at(time) + 1, HOUR):
            self.now = now + 1
            self.system.move_clock(self.now)
            self._end_commands(broken)

    def work(self, broken: str = "") -> None:
        """Work until nothing is left to do."""
        for _ in range(50):
            self.now += 3
            self.system.move_clock(self.now)
            if not self._end_commands(broken) and self.system.is_idle():
                return
        raise AssertionError("the runs or repairs never end")

    def _end_commands(self, broken: str) -> bool:
        """Returns whether there were any."""
        has_worked = False
        while ready := self.system.let_services_work():
            has_worked = True
            self.end(ready[0], is_broken=self.system.command(ready[0])["name"] in broken.split())
        return has_worked

    def end(self, task_id: str, *, is_broken: bool = False) -> None:
        command = self.system.command(task_id)
        attempt = self.system.begin(task_id)
        assert attempt, f"{task_id} waits for its turn"
        if is_broken:
            self.system.fail(task_id, attempt)
        else:
            self.system.succeed(task_id, attempt)
            period = command["day"][5:13] or command["scheduled_at"][5:13]
            self.log.append(_label(command["name"], period, command["region"]))

    def begin(self) -> tuple[str, int]:
        """Begin the only command that is ready, and return its task and its attempt."""
        (task_id,) = self.system.let_services_work()
        return task_id, self.system.begin(task_id)

    def start(self, job_id: str, day: str = "", *, again: bool = False, **params: object) -> str:
        """Start a run by hand. Returns `started`, or the state for which it is refused."""
        params |= {"day": f"2027-{day}"} if day else {}
        return self.system.run(job_id, params, f"hand{next(self._numbers)}", again) or "started"

    def hand(self, job_id: str, day: str = "", *, again: bool = False, broken: str = "", **params: object) -> str:
        """Like `start`, but let the run end."""
        answer = self.start(job_id, day, again=again, **params)
        self.work(broken)
        return answer

    def repair(self, *also: str) -> None:
        self.system.repair([], also)
        self.work()

    def backfill(self, schedule_id: str, first: str, last: str) -> None:
        self.system.backfill(schedule_id, at(first), at(last))

    def close(self, job_id: str, day: str) -> bool:
        closing = StoreClosing.on(self.system.cluster.service)
        return bool(closing.close_work(job_id, None, "paid at the bank", ANN, f"2027-{day}")["closed"])

    def did(self, command: str) -> list[str]:
        return [line.partition(" ")[2] for line in self.log if line.split()[0] == command]

    def open(self, job_id: str = "pay") -> dict[str, str]:
        """Return the reason of each piece of open work."""
        listed = (work for work in self.system.open_work() if work["jobId"] == job_id)
        return {
            _label("".join(work["days"])[5:13], work["params"].get("region", "")): work["reason"] for work in listed
        }

    def cell(self, job_id: str, day: str) -> list[str]:
        return [work["state"] for work in self.system.day_work(job_id, f"2027-{day}")]


def _label(*parts: str) -> str:
    """The usual region is left out."""
    return " ".join(part for part in parts if part not in ("", "eu"))

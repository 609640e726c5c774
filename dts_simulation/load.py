"""The clients of a run: they submit tasks, cancel some of them, and log each call and its outcome."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from random import Random
from typing import Any, Protocol

from common.domain.errors import DtsError
from common.domain.responses import ChangeResult
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from dts_client.status import Submitted
from dts_simulation.clients import ApiClient
from dts_simulation.lists import list_workflow
from dts_simulation.plan import TaskKind
from dts_simulation.rollouts import CHILD, child_job, rollout_job
from dts_simulation.threads import WALL, now
from dts_tools.doctor.history.records import ClientCall

CLIENTS = 4
PACES = (0.3, 1.0, 2.0)
"""Over how many seconds the tasks are submitted. A seed chooses one."""
SECONDS = (0.0, 0.01, 0.05, 0.2, 0.5)
"""How long most tasks run. Those that a client submits together take equally long."""
AGAIN = 0.3
"""Seconds before a client repeats a failed request, with the same requestId."""
CANCELLED, FAILING, LONG, DELAYED, LIMITED = 0.05, 0.08, 0.04, 0.03, 0.05
"""Shares of the tasks: those that a client cancels, whose first attempts fail, that run for seconds, that are submitted
with a delay, and that have a limit in common with others.
"""
PERSISTENT = 0.25
"""The share of the failing tasks that fail several times in quick succession."""
RETRY_AFTER = 0.7
"""Half of the other failing tasks set this wait themselves. It is longer than their `retryDelay`."""
IN_WORKFLOWS = 0.1
"""The share of the tasks that belong to workflows."""
WAITING, WAITING_LONG, HANGING = 0.4, 0.15, 0.03
"""In stage 5, the share of the tasks with `onAgentLost: wait`; of these, those that run for several leases, and those
that run until their timeout.
"""
WAIT_TIMEOUT = 8.0
LATE_AFTER, LATE_EVERY = (0.1, 0.6, 3.0), 5
"""In stage 5, one task in five has one of these values as its `lateAfter`."""
MAX_LOST_EVERY = 7
"""In stage 5, one task in seven has `maxLost: 1`."""
RATES = ({"bank": "10/s"}, {"bank": "10/s"}, {"bank": "10/s", "mail": "180/m"}, {"bank": "50/s"}, {"mail": "180/m"})
RATES_EVERY = 6
"""In stage 5, one task in six has one of these values as its `rates`."""
RETRY_WITHIN = 2.0
"""Seconds after its submission within which a client retries the failed tasks of a workflow."""
NEEDS = {"a": "", "b": "", "c": "a", "d": "a b", "e": "c d"}
"""The tasks of each workflow -> the tasks that they need."""
LIST_RETRIES, LIST_PAUSE = 8, 5.0
"""How often a client retries tasks of a workflow with `forEach`, and the most seconds between two retries."""


class TaskClient(Protocol):
    """How the clients reach dts: through an API, or through the store in stages without one."""

    def submit(self, submissions: Sequence[Submission], by: str) -> list[Submitted]: ...
    def cancel(self, task_ids: Sequence[str], by: str) -> list[Answer]: ...
    def retry(self, task_ids: Sequence[str], by: str) -> list[Answer]: ...
    def put_schedule(self, schedule_id: str, schedule: Schedule, by: str) -> ChangeResult: ...
    def submit_workflow(self, workflow_id: str, workflow: Workflow, by: str) -> Submitted: ...


class Load:
    """Submits `count` tasks from several clients. `calls` is their log, `busy` how many have not finished."""

    def __init__(
        self, client: TaskClient, count: int, random: Random, *, waiting: bool = False, kinds: Sequence[TaskKind] = ()
    ) -> None:
        self._client, self._random, self._waiting, self._kinds = client, random, waiting, kinds
        self._workflows = round(count * IN_WORKFLOWS / len(NEEDS))
        self._left, self._number = count - self._workflows * len(NEEDS), 0
        self.over, self._failures = random.choice(PACES), random.choice((2, 8))
        self.calls: list[ClientCall] = []
        self.busy = CLIENTS

    def run(self) -> None:
        """Run one client until all tasks are submitted."""
        random = self._random
        size = max(1, self._left // (CLIENTS * 4))
        while self._left > 0:
            batch = min(self._left, random.randint(1, 2 * size))
            self._left -= batch
            # Equal tasks end together, and agents report them together.
            seconds = random.choice(SECONDS)
            bodies = [self._next_kind() if self._kinds else self._body(seconds) for _ in range(batch)]
            self._submit(bodies)
            now.loop.sleep(random.random() * 2 * self.over / 4)
        self.busy -= 1

    def run_workflows(self) -> None:
        """Run a client that submits workflows."""
        self.busy += 1
        for number in range(self._workflows):
            now.loop.sleep(self._random.random() * self.over / 2)
            workflow_id = f"w-{number}"
            names = [f"{workflow_id}.{name}" for name in NEEDS]
            self._request("workflow", names, partial(self._started, workflow_id, self._workflow(), names))
            self._retry(names)
        self.busy -= 1

    def run_list(self, workflow_id: str) -> None:
        """Run a client that submits a workflow with `forEach`, and retries or cancels some of its tasks."""
        self.busy += 1
        random, workflow = self._random, list_workflow(self._random)
        names = [f"{workflow_id}.{name}" for name in workflow.tasks]
        self._request("workflow", names, partial(self._started, workflow_id, workflow, names))
        step = f"{workflow_id}.each"
        for _ in range(LIST_RETRIES):
            now.loop.sleep(random.random() * LIST_PAUSE)
            if random.random() < CANCELLED:
                self._request("cancel", [step], partial(self._cancelled, [step]))
            with suppress(DtsError):
                self._client.retry(random.choice((names, names, [step], [f"{step}.{random.randrange(3)}"])), "client")
        self.busy -= 1

    def run_releases(self, client: ApiClient, job_id: str) -> None:
        """Run a client that starts two runs of a rollout, and approves, retries or cancels their tasks."""
        self.busy += 1
        random, job, runs = self._random, rollout_job(self._random), list[str]()
        while len(runs) < 2:
            now.loop.sleep(random.random() * self.over)
            with suppress(DtsError):
                client.put_job(CHILD, child_job(random))
                runs.append(client.release(job_id, job, f"release-{len(runs)}"))
        for _ in range(LIST_RETRIES):
            with suppress(DtsError):
                client.approve_all()
                client.put_job(CHILD, child_job(random))
            run = random.choice(runs)
            names = [f"{run}.{name}" for name in ("check", "deploy.0", "deploy.1", "deploy.2", "undo.0")]
            if random.random() < CANCELLED:
                self._request("cancel", names[1:2], partial(self._cancelled, names[1:2]))
            self._retry(random.choice((names, names, [random.choice(names)])))
        self.busy -= 1
        # Later requests must not keep the simulation waiting until they expire.
        while True:
            now.loop.sleep(RETRY_WITHIN)
            with suppress(DtsError):
                client.approve_all()

    def _retry(self, task_ids: Sequence[str]) -> None:
        """Retry those that have failed a moment later, which also repeats their tasks with `when: always`."""
        now.loop.sleep(self._random.random() * RETRY_WITHIN)
        # Like real clients, it never repeats a retry.
        with suppress(DtsError):
            self._client.retry(task_ids, "client")

    def _workflow(self) -> Workflow:
        random = self._random
        tasks: dict[str, dict[str, Any]] = {
            name: {
                "content": f"run {random.choice((0.0, 0.05, 0.3))} {int(random.random() < FAILING)}",
                "needs": needs.split(),
                "when": random.choice(("success", "success", "always")),
                "limits": {"shared": 2} if random.random() < 0.5 else {},
            }
            for name, needs in NEEDS.items()
        }
        # The server refuses a first step with `always`, and any other step that only follows such steps.
        for step in tasks.values():
            if not step["needs"]:
                step["when"] = "success"
            elif all(tasks[name]["when"] == "always" for name in step["needs"]):
                step["when"] = "always"
        # It also refuses a step from which a clean-up would hide the failure of `b`.
        if tasks["d"]["when"] == "always" and tasks["e"]["when"] == "success":
            tasks["e"]["needs"].append("b")
        return Workflow.of({"tasks": tasks})

    def _started(self, workflow_id: str, workflow: Workflow, names: Sequence[str]) -> list[tuple[Answer, str]]:
        answer = self._client.submit_workflow(workflow_id, workflow, "client").answer
        return [(answer, name) for name in names]

    def keep_schedule(self, times: Mapping[str, str], until: float) -> None:
        """Run a client that creates a schedule, and pauses it at the time `until`."""
        self.busy += 1
        for paused in (False, True):
            fields = {**times, "task": {"content": "run 0.02 0"}, "paused": paused}
            schedule = Schedule.of(fields)
            while not self._put(schedule):
                now.loop.sleep(AGAIN)
            now.loop.sleep(max(0.0, until - now.loop.now))
        self.busy -= 1

    def _put(self, schedule: Schedule) -> bool:
        try:
            return self._client.put_schedule("every", schedule, "client").answer.done
        except DtsError:
            return False

    def _next_kind(self) -> tuple[Submission, bool]:
        kind = self._kinds[self._number % len(self._kinds)]
        self._number += 1
        fields: dict[str, Any] = {"request_id": f"r-{self._number}", "content": f"run {kind.seconds} 1 {kind.failures}"}
        if kind.failures:
            fields |= {"retries": 50, "backoff": "fixed", "retry_delay": 0.05}
        if kind.limit:
            fields["limits"] = {"shared": kind.limit}
        if kind.rate:
            fields["rates"] = {"shared": kind.rate}
        if kind.timeout:
            fields["timeout"] = kind.timeout
        if kind.waits:
            fields |= {"on_agent_lost": "wait", "timeout": WAIT_TIMEOUT}
        return Submission.of(**fields), kind.cancelled

    def _body(self, seconds: float) -> tuple[Submission, bool]:
        random, chance = self._random, self._random.random()
        self._number += 1
        fields: dict[str, Any] = {"request_id": f"r-{self._number}"}
        code = "0"
        cancelled = chance < CANCELLED
        if cancelled:
            seconds = 30.0
        elif chance < CANCELLED + FAILING:
            code = f"1 1 {RETRY_AFTER}" if self._number % 2 else "1 1"
            fields |= {"retries": 50, "retry_delay": 0.2}
            if random.random() < PERSISTENT:
                # So a late message about one attempt arrives while another one runs.
                seconds, code = 0.2, f"1 {self._failures}"
                fields |= {"backoff": "fixed", "retry_delay": 0.05}
        elif chance < CANCELLED + FAILING + LONG:
            seconds = random.uniform(1, 3)
        elif chance < CANCELLED + FAILING + LONG + DELAYED:
            fields["delay"] = round(random.uniform(0.5, 2), 3)
        elif chance < CANCELLED + FAILING + LONG + DELAYED + LIMITED:
            fields["limits"] = {"shared": random.choice((1, 2, 3))}
        if self._waiting and random.random() < WAITING:
            fields |= {"on_agent_lost": "wait", "timeout": WAIT_TIMEOUT}
            seconds = self._waiting_seconds(seconds) if code == "0" and not cancelled else seconds
        fields["rates"] = self._rates()
        fields["max_lost"] = 1 if self._waiting and self._number % MAX_LOST_EVERY == 0 else None
        return Submission.of(content=f"run {seconds} {code}", late_after=self._late_after(), **fields), cancelled

    def _rates(self) -> dict[str, str]:
        return RATES[self._number % len(RATES)] if self._waiting and self._number % RATES_EVERY == 0 else {}

    def _late_after(self) -> float | None:
        return LATE_AFTER[self._number % len(LATE_AFTER)] if self._waiting and self._number % LATE_EVERY == 0 else None

    def _waiting_seconds(self, usual: float) -> float:
        chance = self._random.random()
        if chance < HANGING:
            return 1000.0
        return self._random.uniform(3, WAIT_TIMEOUT - 1) if chance < HANGING + WAITING_LONG else usual

    def _submit(self, bodies: Sequence[tuple[Submission, bool]]) -> None:
        submissions = [body for body, _ in bodies]
        names = [str(body.request_id) for body in submissions]
        response = self._request("submit", names, lambda: self._submitted(submissions))
        cancel = [task_id for (_, wanted), task_id in zip(bodies, response, strict=True) if wanted]
        if cancel:
            now.loop.sleep(self._random.random())
            self._request("cancel", cancel, lambda: [(answer, task) for answer, task in self._cancelled(cancel)])

    def _submitted(self, submissions: Sequence[Submission]) -> list[tuple[Answer, str]]:
        return [(result.answer, result.task_id) for result in self._client.submit(submissions, "client")]

    def _cancelled(self, task_ids: Sequence[str]) -> list[tuple[Answer, str]]:
        return list(zip(self._client.cancel(task_ids, "client"), task_ids, strict=True))

    def _request(self, op: str, names: Sequence[str], ask: Callable[[], list[tuple[Answer, str]]]) -> list[str]:
        """Repeat a request until it is answered. Returns the ids of the tasks."""
        while True:
            at = WALL + now.loop.now
            try:
                answers = ask()
            except DtsError as error:
                outcome = "unknown" if getattr(error, "may_have_happened", True) else "fail"
                self._record(op, names, [(outcome, "", "")] * len(names), at)
                now.loop.sleep(AGAIN)
                continue
            self._record(op, names, [("ok", str(answer), task_id) for answer, task_id in answers], at)
            return [task_id for _, task_id in answers]

    def _record(self, op: str, names: Sequence[str], response: Sequence[tuple[str, str, str]], at: float) -> None:
        until = WALL + now.loop.now
        kind = "cancel" if op == "cancel" else "submit"
        for name, (outcome, answer, task_id) in zip(names, response, strict=True):
            request = name if op == "submit" else ""
            self.calls.append(
                ClientCall(kind, outcome, task_id or ("" if request else name), request, answer, at, until)
            )

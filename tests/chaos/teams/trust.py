"""The work of an operator beside an admin's: withheld results, an agent that refuses it, and retries of old runs."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from common.store.tasks import TaskStore
from dts_client import Client, Refused, Status, Task
from dts_client.errors import InvalidTask, NotAllowed
from dts_tools.doctor.history.reader import TaskRecordsReader
from dts_tools.doctor.history.trust import TrustCheck, check_refusals
from dts_tools.lab.until import until
from tests.chaos.background import BackgroundLoad
from tests.chaos.joined import REFUSING_SEAT
from tests.chaos.load import answered
from tests.chaos.repeatable import REPEATABLE
from tests.support.journal import Journal

SECRET, SHIP, ANNS_BUILD, BUILT = "ship-key", "ship", "anns-build", "the-result-of-build"
STORY_INTERVAL, WAIT_TIMEOUT = 1.5, 300


class TrustLoad(BackgroundLoad):
    """`ann` is an operator. `secret` is the value for the protected jobs."""

    name = "trust"
    holds = "an operator's work got to no protected step and no refusing agent, and a retry obeyed the changed job"

    def __init__(self, admin: Client, ann: Client, store: TaskStore, journal: Journal, secret: str) -> None:
        stories = (self._workflow, self._refusing_agent, self._retry)
        super().__init__("trust", *((story, STORY_INTERVAL) for story in stories))
        self._admin, self._ann, self._journal, self._secret = admin, ann, journal, secret
        self._reader = TaskRecordsReader(store.redis, store.keys)
        self._task_ids: list[str] = []

    def start(self) -> None:
        answered(lambda: self._admin.put_secret(SECRET, self._secret, jobs=[f"{SHIP}*"]))
        ship = self._task("grep -rh . $TASK_NEEDS/build", secrets={"KEY": SECRET})
        answered(lambda: self._admin.put_job(SHIP, task=ship))
        answered(lambda: self._ann.put_job(ANNS_BUILD, task=self._task(f"echo {BUILT}")))
        super().start()

    def stop(self) -> None:
        self.join()

    def task_ids(self) -> list[str]:
        return self._task_ids

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from dict.fromkeys(self.wrong)

    def _workflow(self, number: int) -> None:
        """The protected step gets the result of `build` only if the admin wrote both that and the workflow."""
        own: dict[str, Any] = self._task(f"echo {BUILT}")
        cases = ((self._admin, own, True), (self._ann, own, False), (self._admin, {"job": ANNS_BUILD}, False))
        author, build, trusted = cases[number % len(cases)]
        tasks = {"build": build, "ship": {"job": SHIP, "needs": ["build"]}, "test": self._task(":", needs=["build"])}
        workflow_id = answered(lambda: author.submit_workflow(tasks, f"shipment-{number}"))
        task_ids = [f"{workflow_id}.{name}" for name in tasks]
        self._task_ids += task_ids
        self._check_records(*task_ids)
        _, ship, test = map(self._ended, task_ids)
        # Output has its own topic, so it arrives after the result if the task-manager that reads it has just died.
        seen = until(lambda: answered(lambda: self._admin.log(ship.task_id)), within=WAIT_TIMEOUT, every=0.5)
        if "SUCCESS" not in seen or (BUILT in seen) != trusted:
            self.wrong.append(f"{ship.task_id} is {ship.status}, and has got {seen!r}")
        if test.trusted != trusted:
            self.wrong.append(f"{test.task_id} has trusted={test.trusted}")

    def _refusing_agent(self, number: int) -> None:
        """Both send a task to that agent. Ann's is refused, or if the agent is away, the admin's overtakes it."""
        if not any((agent["labels"] or {}).get("seat") == REFUSING_SEAT for agent in answered(self._admin.agents)):
            return
        task = self._task(":", labels={"seat": REFUSING_SEAT})
        anns, admins = f"anns-{number}", f"admins-{number}"
        with suppress(InvalidTask):
            answered(lambda: self._ann.submit(**task, task_id=anns))
            self._task_ids.append(anns)
        answered(lambda: self._admin.submit(**task, task_id=admins))
        self._task_ids.append(admins)
        if (status := self._ended(admins).status) is not Status.SUCCESS:
            self.wrong.append(f"the admin's task {admins} is {status}")
        if anns in self._task_ids:
            answered(lambda: self._ann.cancel([anns]))
            if self._ended(anns).attempt:
                self.wrong.append(f"the operator's task {anns} was placed on the agent that refuses such tasks")

    def _retry(self, number: int) -> None:
        """A run fails, the admin changes its job, and Ann retries the run. Its second attempt would succeed."""
        job_id, gets_approval = f"{SHIP}-{number}", number % 2
        task = self._task("test $TASK_ATTEMPT -gt 1", secrets={} if gets_approval else {"KEY": SECRET})
        if number % 4 == 1:
            self._retry_in_child_run(job_id, task)
            return
        self._put_job(job_id, 0, task=task)
        task_id = answered(lambda: self._ann.run_job(job_id, request_id="1")).run_id
        self._task_ids.append(task_id)
        if self._ended(task_id).status is Status.SUCCESS:
            # A fault has taken its first attempt.
            return
        if gets_approval:
            self._put_job(job_id, 1, task=task, approval={"within": "1h"})
            self._retry_with_approval(task_id)
        else:
            self._put_job(job_id, 1, task=task | {"content": "echo mended"})
            with suppress(NotAllowed):
                answered(lambda: self._ann.retry([task_id]))
            if self._ended(task_id).status is not Status.FAILED:
                self.wrong.append(f"the operator's retry of {task_id} has given the secret to an older revision")

    def _retry_in_child_run(self, job_id: str, task: dict[str, Any]) -> None:
        """Only the outer job gets the approval. A delayed task keeps the child run from ending."""
        outer, workflow = f"{job_id}-outer", {"tasks": {"go": {"job": job_id}}}
        self._put_job(job_id, 0, workflow={"tasks": {"ship": task, "later": self._task(":", delay=3600)}})
        self._put_job(outer, 0, workflow=workflow)
        step_id = f"{answered(lambda: self._ann.run_job(outer, request_id='1')).run_id}.go"
        runs = until(lambda: answered(lambda: list(self._admin.job_runs(job_id))), within=WAIT_TIMEOUT)
        task_id, delayed = (f"{runs[0].run_id}.{name}" for name in ("ship", "later"))
        self._task_ids += [step_id, task_id, delayed]
        if self._ended(task_id).status is not Status.SUCCESS:
            self._put_job(outer, 1, workflow=workflow, approval={"within": "1h"})
            self._retry_with_approval(task_id)
        answered(lambda: self._ann.cancel([delayed]))
        self._ended(step_id)

    def _retry_with_approval(self, task_id: str) -> None:
        answered(lambda: self._ann.retry([task_id]))
        if (status := answered(lambda: self._admin.wait(task_id, 1)).status) is not Status.PENDING:
            self.wrong.append(f"the retry of {task_id} is {status} without the approval that its job has got")
        # It is refused if only the answer to an earlier try was lost.
        with suppress(Refused):
            answered(lambda: self._admin.approve(task_id))
        if (status := self._ended(task_id).status) is not Status.SUCCESS:
            self.wrong.append(f"the retry of {task_id} was approved, and is {status}")

    def _task(self, command: str, **fields: Any) -> dict[str, Any]:
        return {"content": f"{self._journal.task()}; {command}", **REPEATABLE, **fields}

    def _put_job(self, job_id: str, revision: int, **fields: Any) -> None:
        """With the revision, a late copy of this request can't undo the next one."""
        try:
            answered(lambda: self._admin.put_job(job_id, if_revision=revision, **fields))
        except Refused:
            if (answered(lambda: self._admin.job(job_id)) or {}).get("revision") != revision + 1:
                raise

    def _ended(self, task_id: str) -> Task:
        task = answered(lambda: self._admin.wait(task_id, WAIT_TIMEOUT))
        self._check_records(task_id)
        return task

    def _check_records(self, *task_ids: str) -> None:
        """Apply the checker's rules now: at the end, workflows have left Redis, and agents have other boots."""

        def violations() -> Iterator[object]:
            rules, refusing = TrustCheck(self._reader.fields, self._reader.now()), self._reader.agents().refusing
            for records in self._reader.of(task_ids):
                yield from (*rules.check(records), *check_refusals(records, refusing))

        self.wrong += answered(lambda: [str(violation) for violation in violations()])

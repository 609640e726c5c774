"""A rollout that stops and is retried; and a fan-out whose sum goes to a child run, and from there to a follower."""

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from common.domain.status import Status
from common.features.workflows.expansion import SHARD
from common.store.tasks import TaskStore
from dts_client import Client
from dts_client.http import Refused
from dts_client.jobs import Run
from dts_tools.lab.until import WaitTimeout, until
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import answered
from tests.chaos.repeatable import REPEATABLE
from tests.support.journal import Journal

ROLLOUT, FAN_OUT, CHILD, FOLLOWER = JOBS = "rollout", "fan-out", "double", "follower"
RUN_INTERVAL, RUN_TIMEOUT = 4.0, 300.0
FEW, MANY, MANY_EVERY = 4, 250, 20
"""Items of a fan-out. MANY take more than one batch."""
SUM = {"task": "each", "at": f"/{MANY}", "default": {"task": "add"}}
"""No list is that long, so the default applies."""
NUMBER = {"number": {"type": "integer"}}


class FlowLoad(BackgroundLoad):
    """The runs send their messages to `notify`, because their failures are intended."""

    name = "flows"
    holds = "each rollout stopped and went on; each fan-out has the right sum, one child run and one follower"

    def __init__(self, client: Client, store: TaskStore, journal: Journal, folder: Path, notify: str) -> None:
        super().__init__("the flows", (self._run, RUN_INTERVAL), (self._repair, 1.0))
        self._client, self._store, self._journal, self._folder, self._notify = client, store, journal, folder, notify
        self._fan_outs: dict[int, str] = {}
        self._broken: dict[int, str] = {}
        """The rollouts that were not retried yet, by their numbers."""

    def start(self) -> None:
        install = f'[ "$PARAM_TAG" = "v$PARAM_NUMBER" ] && [ ${SHARD} != 1 -o -e {self._folder}/$PARAM_NUMBER ]'
        self._put(
            ROLLOUT,
            NUMBER,
            build=self._returning('echo "v$PARAM_NUMBER"', "text"),
            install=self._task(install, params={"tag": {"task": "build"}}, shards=5, atOnce=2, stopAfter=1),
        )
        with_sum = NUMBER | {"sum": {"type": "integer"}}
        self._put(CHILD, with_sum, double=self._returning("echo $((2 * PARAM_SUM))"))
        self._put(
            FAN_OUT,
            NUMBER | {"count": {"type": "integer"}},
            # Each attempt returns another list.
            list=self._returning("seq $$ $(($$ + PARAM_COUNT - 1))", "lines"),
            each=self._returning('echo "$PARAM_ITEM"', forEach={"task": "list"}, atOnce=20),
            add=self._returning(
                'echo $(($(tr -d "[]" < "$TASK_PARAMS/all" | tr , +)))', params={"all": {"task": "each"}}
            ),
            child={"job": CHILD, "params": {"number": {"from": "number"}, "sum": SUM}},
        )
        after = {"job": FAN_OUT, "params": {"number": {"from": "number"}, "sum": {"task": "child", "at": "/double"}}}
        answered(lambda: self._client.put_job(FOLLOWER, params=with_sum, task=self._task("true"), after=after))
        self._run(0)
        super().start()

    def stop(self) -> None:
        self.join()

        def complete() -> bool:
            self._repair(0)
            return not self._broken and len(self._runs(FOLLOWER)) >= len(self._fan_outs)

        # `problems` names what is missing.
        with suppress(WaitTimeout):
            until(complete, RUN_TIMEOUT, every=0.5)

    def task_ids(self) -> list[str]:
        ids = [run.run_id for job in (ROLLOUT, FAN_OUT, CHILD) for run in self._runs(job)]
        workflows = filter(None, self._store.workflows(ids))
        steps = [f"{stored.workflow_id}.{task.name}" for stored in workflows for task in self._store.members(stored)]
        return [*steps, *(run.run_id for run in self._runs(FOLLOWER))]

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        yield from (f"the rollout {run_id} has not stopped" for run_id in self._broken.values())
        for job in JOBS:
            runs = self._runs(job)
            counts = Counter(run.params["number"] for run in runs)
            yield from (
                f"{job} has {counts[number]} runs with the number {number}"
                for number in self._fan_outs
                if counts[number] != 1
            )
            yield from (
                f"the run {run.run_id} of {job} is {run.status}" for run in runs if run.status is not Status.SUCCESS
            )
        for run in self._runs(FOLLOWER):
            source = self._store.get(f"{self._fan_outs[run.params['number']]}.list")
            items = json.loads(source.result.returned_json) if source and source.result else []
            if run.params["sum"] != (expected := 2 * sum(map(int, items))):
                yield f"the follower {run.run_id} has got {run.params['sum']} instead of {expected}"

    def _run(self, number: int) -> None:
        def start(job: str, **params: int) -> str:
            return answered(lambda: self._client.run_job(job, params, request_id=str(number))).run_id

        self._broken[number] = start(ROLLOUT, number=number)
        self._fan_outs[number] = start(FAN_OUT, number=number, count=MANY if number % MANY_EVERY == 9 else FEW)

    def _repair(self, _turn: int) -> None:
        for number, run_id in list(self._broken.items()):
            if (answered(partial(self._client.workflow, run_id)) or {}).get("status") == Status.FAILED:
                (self._folder / str(number)).touch()
                # If an answer was lost, nothing is left to retry.
                with suppress(Refused):
                    answered(partial(self._client.retry_workflow, run_id))
                del self._broken[number]

    def _runs(self, job: str) -> list[Run]:
        return answered(lambda: list(self._client.job_runs(job)))

    def _put(self, job: str, params: dict[str, Any], **tasks: dict[str, Any]) -> None:
        answered(lambda: self._client.put_job(job, params=params, workflow={"tasks": tasks, "notify": self._notify}))

    def _task(self, command: str, **fields: Any) -> dict[str, Any]:
        return {"content": f"{self._journal.task(0.05)}; {command}", **REPEATABLE, **fields}

    def _returning(self, command: str, kind: str = "json", **fields: Any) -> dict[str, Any]:
        return self._task(f'{command} > "$TASK_RETURN"', returns=kind, **fields)

"""Two releases in random orders, against a model of their machines. RELEASE_SEEDS=500 plays more of them."""

# ruff: noqa: T201 - pytest shows the moves of a seed that fails

import json
import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from random import Random
from typing import Any

import pytest

from common.domain.errors import InvalidTask, InvalidWorkflow
from common.domain.result import Reason, Result, failure, success
from common.domain.status import Answer, Status
from common.store.start import Attempt
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows, workflow
from tests.stage5.automation.jobs.flows.test_retried_rollouts import warnings
from tests.stage5.automation.jobs.flows.test_rollbacks import UNDO

MACHINES = ("web1", "web2", LATE := "web3")
MOVES = 90


@dataclass
class Release:
    id: str
    version: int
    revision: int
    """That of the child jobs at its start."""
    unapproved: set[str] = field(default_factory=set)
    """The tasks that somebody has started or retried since its last approval."""
    to_undo: set[str] = field(default_factory=set)
    """The machines that it has changed, and has not rolled back."""


class Game:
    def __init__(self, flows: Flows, seed: int) -> None:
        self.flows, self.random, self.ordered, gated = flows, Random(seed), bool(seed & 1), bool(seed & 2)
        self.releases, self.running, self.revision = list[Release](), list[Attempt](), 0
        self.installed = dict.fromkeys(MACHINES, (0, "install"))
        """Which version has last changed each machine, and how: install, undo, or broken."""
        self.failing = self.random.choice((0.05, 0.25))
        for name in MACHINES:
            flows.backend.agent(name)
        flows.redis.sadd(flows.keys.drained, LATE, "agent-1")
        self.hurry = self.random.choice((0.5, 5))
        """The weight of a start among the moves."""
        self.edit()
        turns = self.random.choice(({}, {"atOnce": 1, "stopAfter": 1}))
        steps: dict[str, Any] = {
            "gate": {"approval": gated},
            "deploy": {"job": "machine", "onEach": True, "needs": "gate", "approval": not gated, **turns},
            "check": {"job": "smoke", "needs": "deploy"},
            "undo": UNDO | {"needs": "check"},
        }
        flows.put_job({"jobId": "release", "oneAtATime": self.ordered, "workflow": workflow(steps)})

    def play(self) -> None:
        """Make random moves, and then let everything end."""
        for _ in range(MOVES):
            ready, requests = self.flows.ready(), self.requests()
            unfinished, failed = self.unfinished(), self.tasks(Status.FAILED, Status.CANCELLED)
            runs = sorted({task_id.partition(".")[0] for task_id in failed})
            moves: list[tuple[float, Callable[[Any], None], list[Any]]] = [
                (self.hurry, self.start, [1, 2][len(self.releases) :][:1]),
                (20, self.begin, ready),
                (20, self.end, self.running),
                (10, self.approve, requests),
                (1, self.reject, requests),
                (1, self.expire, requests),
                (1, self.cancel, [*unfinished, *(task_id.partition(".")[0] for task_id in unfinished)]),
                (3, self.retry, runs),
                (3, self.retry, failed),
                (15, self.retry, [task_id for task_id in failed if self.step_around(task_id) in unfinished]),
                (1, self.edit, [None]),
                (5, self.add_machine, [run.id for run in self.releases if self.is_green(run)]),
            ]
            ((_, move, targets),) = self.random.choices(moves, [weight * bool(found) for weight, _, found in moves])
            self.make(move, self.random.choice(sorted(targets, key=self.name)))
            if not self.unfinished():
                self.check_machines()
        self.failing = 0
        while left := [
            *((self.begin, task_id) for task_id in self.flows.ready()),
            *((self.end, attempt) for attempt in self.running),
            *((self.approve, task_id) for task_id in self.requests()),
        ]:
            self.make(*min(left, key=lambda move: self.name(move[1])))

    def make(self, move: Callable[[Any], None], target: Any) -> None:
        print(move.__name__, self.name(target))
        before = self.unfinished()
        move(target)
        if move in (self.start, self.retry, self.add_machine):
            for task_id in set(self.unfinished()).difference(before):
                self.release_of(task_id).unapproved.add(task_id)

    def start(self, version: int) -> None:
        self.releases.append(Release(self.flows.run("release"), version, self.revision))

    def edit(self, _: None = None) -> None:
        self.revision += 1
        command = {"content": f"revision {self.revision}"}
        self.flows.put_flow("machine", {"install": command, "serve": command})
        self.flows.put_flow("smoke", {"probe": command, "ping": command})

    def begin(self, task_id: str) -> None:
        release, spec = self.release_of(task_id), self.flows.task(task_id).spec
        machine = spec.labels.get("dts.agent", "web1")
        if step := self.step_around(task_id):
            assert not release.unapproved & {task_id, step}, "nobody has approved it"
            assert spec.content == f"revision {release.revision}", "nobody has read it"
        if self.ordered:
            assert all(self.release_of(other.task_id) is release for other in self.running), "two releases overlap"
        if ".undo." in task_id:
            assert machine in release.to_undo, "there is nothing to roll back"
        elif ".deploy." in step:
            release.to_undo.add(machine)
        self.running.append(self.flows.backend.run(task_id, machine))

    def end(self, attempt: Attempt) -> None:
        self.running.remove(attempt)
        result = failure(Reason.EXIT_CODE, "", exit_code=1) if self.random.random() < self.failing else success()
        if self.flows.redis.hget(self.flows.keys.task(attempt.task_id), "cancelRequested"):
            result = self.random.choice((result, Result(Status.CANCELLED, reason=Reason.CANCELLED)))
        print("   ", result.status)
        self.flows.backend.ends(attempt, result)
        release, name = self.release_of(attempt.task_id), attempt.task_id.split(".")[1]
        if name in ("install", "undo"):
            self.installed[attempt.agent] = (release.version, name if result.status is Status.SUCCESS else "broken")
        if name == "undo" and self.flows.task(attempt.task_id).status is Status.SUCCESS:
            release.to_undo.remove(attempt.agent)

    def approve(self, task_id: str) -> None:
        assert self.flows.approvals.approve_task(task_id, ANN)["answer"] is Answer.CONFLICT
        assert self.flows.approvals.approve_task(task_id, BOB)["answer"] is Answer.OK
        self.release_of(task_id).unapproved.clear()

    def reject(self, task_id: str) -> None:
        assert self.flows.approvals.reject_task(task_id, BOB)["answer"] is Answer.OK

    def expire(self, task_id: str) -> None:
        redis, key = self.flows.redis, self.flows.keys.task(task_id)
        request = json.loads(str(redis.hget(key, "approval")))
        redis.hset(key, "approval", json.dumps(request | {"until": request["askedAt"]}))
        self.flows.let_time_pass()

    def cancel(self, target: str) -> None:
        service = self.flows.service
        print("   ", service.cancel([target], ANN) if "." in target else service.cancel_workflow(target, ANN))

    def retry(self, target: str) -> None:
        service = self.flows.service
        with suppress(InvalidTask):
            print("   ", service.retry([target], ANN) if "." in target else service.retry_workflow(target, ANN))

    def add_machine(self, run: str) -> None:
        self.flows.redis.srem(self.flows.keys.drained, LATE)
        with suppress(InvalidWorkflow):
            self.flows.service.retry_on_machine(run, LATE, ANN)

    def check_machines(self) -> None:
        """Compare the model with what the statuses of the ended runs claim."""
        for release in self.releases:
            green = self.is_green(release)
            for number, machine in enumerate(MACHINES):
                deploy, undo = self.flows.store.get_many([f"{release.id}.{s}.{number}" for s in ("deploy", "undo")])
                version, how = self.installed[machine]
                if not (deploy and undo) or version > release.version:
                    continue
                if undo.status is Status.SUCCESS and not green:
                    claim = "undo"
                elif green or (deploy.status is Status.SUCCESS and not undo.attempt):
                    claim = "install"
                else:
                    continue
                said = warnings(self.flows, self.releases[version - 1].id) if 0 < version < release.version else []
                warned = any(machine in text and "after the newer run" in text for text in said)
                assert warned or (version, how) == (release.version, claim), f"{machine} has another version"

    def is_green(self, release: Release) -> bool:
        return self.flows.store.workflow_status(release.id) == "SUCCESS"

    def name(self, target: object) -> str:
        """Return a name without random ids, so that a seed always plays the same order."""
        run, dot, step = str(target.task_id if isinstance(target, Attempt) else target).partition(".")
        parent, number = self.flows.redis.hmget(self.flows.keys.workflow(run), "parent", "jobNumber")
        return f"{self.name(parent) if parent else ''}#{number!s}{dot}{step}" if number else ""

    def tasks(self, *statuses: Status) -> list[str]:
        found = (self.flows.redis.zrange(self.flows.keys.index(status), 0, -1) for status in statuses)
        return sorted(str(task_id) for ids in found for task_id in ids)

    def unfinished(self) -> list[str]:
        return self.tasks(Status.PENDING, Status.RUNNING)

    def requests(self) -> list[str]:
        return sorted(request["taskId"] for request in self.flows.approvals.approvals(100)["approvals"])

    def step_around(self, task_id: str) -> str:
        return str(self.flows.redis.hget(self.flows.keys.workflow(task_id.partition(".")[0]), "parent") or "")

    def release_of(self, task_id: str) -> Release:
        run = (self.step_around(task_id) or task_id).partition(".")[0]
        return next(release for release in self.releases if release.id == run)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(int(os.environ.get("RELEASE_SEEDS", "20"))))
def test_each_machine_has_the_version_that_the_runs_claim(flows: Flows, seed: int) -> None:
    game = Game(flows, seed)
    game.play()
    assert game.unfinished() == []
    game.check_machines()
    assert flows.violations() == []

"""Up to three releases of a generated job, while people interfere, and machines and revisions change."""

import json
from collections import Counter
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import Any

from common.domain.attempt import Attempt
from common.domain.errors import InvalidTask, InvalidWorkflow
from common.domain.result import Reason, Result, failure, success
from common.domain.status import Answer, Status
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB
from tests.stage5.automation.jobs.random_runs.clock import MINUTE
from tests.stage5.automation.jobs.random_runs.cluster import SERVER, Cluster
from tests.stage5.automation.jobs.random_runs.release_jobs import HANDLERS, Shape
from tests.stage5.automation.jobs.random_runs.release_model import Command, Release, ReleaseModel, World
from tests.stage5.automation.jobs.random_runs.story import Move, Story

CHANGING = ("web2", "web3")
"""web1 always stays, and web3 has not joined at first."""


class ReleaseStory(Story):
    length = 45

    def __init__(self, cluster: Cluster, random: Random) -> None:
        super().__init__(cluster, random)
        self.shape = self.generate_shape()
        self.model = ReleaseModel(self.shape, World(frozenset(("web1", "web2")), frozenset(), 0))
        self.failing = random.choice((0.05, 0.3))
        self.hurry = random.choice((1, 15))
        """The weight of a start among the moves."""
        self.revisions = Counter[str]()
        self.unstarted = [1, 2, 3]
        self.releases: dict[str, Release] = {}
        self.green: set[str] = set()
        self.ready: dict[str, str] = {}
        self.requests: list[str] = []
        self.unfinished: list[str] = []
        self.unsuccessful: list[str] = []
        self.running: dict[str, tuple[Attempt, Command]] = {}
        self.parents: dict[str, str] = {}

    def generate_shape(self) -> Shape:
        shape = Shape.generate(self.random)
        if shape.undo not in ("each", "reached"):
            return shape
        with_staging = shape.staging and shape.undo == "each" and shape.undo_needs_all
        return replace(shape, undoes=("staging", "deploy") if with_staging else ("deploy",))

    def play(self) -> None:
        self.lines.append(str(self.shape))
        for machine in sorted(self.model.world.machines):
            self.cluster.set_machine(machine, "web", on=True)
        for job in ("install", "build", "release"):
            self.edit(job)
        self.make(self.start, 1)
        super().play()

    def moves(self) -> list[Move]:
        failed = self.unsuccessful
        busy = {attempt.agent for attempt, _ in self.running.values()}
        idle = [machine for machine in CHANGING if machine not in busy and "each" in vars(self.shape).values()]
        return [
            *self.helpful_moves(),
            Move(self.hurry, self.start, self.unstarted[:1]),
            Move(1, self.reject, self.requests),
            Move(2, self.wait_minutes, self.waits(1, 11, 31) if self.unfinished else []),
            Move(1, self.cancel, [release.id for release in self.model.open]),
            Move(0.5, self.cancel, self.unfinished),
            Move(3, self.retry, sorted({self.locate(task_id)[0].id for task_id in failed} - self.green)),
            Move(2, self.retry, failed),
            Move(10, self.retry, [task_id for task_id in failed if self.outer(task_id) in self.unfinished]),
            Move(1.5, self.edit, ["release", "install"] if self.shape.child else ["release"]),
            Move(1.5, self.switch, idle),
            Move(1, self.relabel, idle),
            Move(2, self.add_machine, sorted(self.green) if self.shape.deploy == "each" else []),
        ]

    def helpful_moves(self) -> list[Move]:
        builds = [task_id for task_id in self.ready if task_id.startswith("build")]
        return [
            Move(20, self.begin, [task_id for task_id in self.ready if task_id not in builds]),
            Move(20, self.end, list(self.running)),
            Move(8, self.approve, self.requests),
            Move(8, self.complete, builds),
        ]

    def waits(self, *choices: int) -> list[int]:
        """Return the minutes that may pass now. A real agent kills a cancelled command within seconds."""
        return [] if any(map(self.is_cancelled, self.running)) else list(choices)

    def is_cancelled(self, task_id: str) -> bool:
        return bool(self.cluster.redis.hget(self.cluster.keys.task(task_id), "cancelRequested"))

    def finish(self) -> None:
        """Let everything end, without mending any machine."""
        self.failing = 0
        waited = 0
        while self.unfinished or self.ready:
            move = next((move for move in self.helpful_moves() if move.targets), None)
            before = self.unfinished
            if move:
                self.make(move.make, move.targets[0])
            else:
                self.make(self.wait_minutes, 1)
            waited = waited + 1 if self.unfinished == before and not move else 0
            assert len(self.lines) < 500, "the runs go round in a circle"
            assert waited < 4, "a run never ends"

    def observe(self) -> None:
        cluster = self.cluster
        cluster.settle()
        self.find_new_runs()
        self.ready = dict(sorted(cluster.startable().items()))
        self.requests = cluster.requests()
        self.unfinished = [task_id for task_id in cluster.unfinished() if not task_id.startswith("build")]
        self.unsuccessful = cluster.tasks(Status.FAILED, Status.CANCELLED)
        touched = dict(map(self.locate, self.unsuccessful))
        for release in self.model.open:
            if not release.worlds:
                release.touched_in_line = release in touched
        left = [self.locate(task_id) for task_id in self.unfinished]
        for release in [release for release in self.model.open if release not in dict(left)]:
            status = cluster.status(release.id)
            self.note(f"#{release.number} {status}")
            failed = {step for run, step in map(self.locate, cluster.tasks(Status.FAILED)) if run is release}
            if status is not Status.CANCELLED and not failed:
                left_out = any(text.startswith("agent-left-out") for text in cluster.warnings(release.id))
                assert (status is Status.FAILED) == left_out, (
                    "only a left-out machine fails a run without a failed step"
                )
                # Its steps have succeeded, so it can get the machines that it lacks.
                status = Status.SUCCESS
                self.green.add(release.id)
            release.round.work_has_failed = bool(failed.difference(HANDLERS))
            self.model.run_ends(release, status, cluster.warnings(release.id))
        self.model.pass_turn()
        working = {release for release, step in left if step not in HANDLERS or step in release.round.retried_steps}
        for release in self.model.open:
            if not (release.worlds or release in working):
                release.round.gave_up_in_line = True
        for task_id in self.requests:
            self.model.asks(*self.locate(task_id))

    def find_new_runs(self) -> None:
        cluster = self.cluster
        for run_id in cluster.runs_of("release")[len(self.releases) :]:
            key = cluster.keys.task(run_id) if self.shape.one_command else cluster.keys.workflow(run_id)
            version = json.loads(str(cluster.redis.hget(key, "jobParams")))["version"]
            self.releases[run_id] = Release(run_id, len(self.releases) + 1, version, self.model.world.revision)
            self.model.open.append(self.releases[run_id])

    def start(self, version: int) -> None:
        self.unstarted.remove(version)
        job = "build" if self.shape.follower else "release"
        self.cluster.start_run(job, f"{job}{version}", version=version)

    def complete(self, build: str) -> None:
        self.cluster.backend.ends(self.cluster.backend.run(build, SERVER))

    def begin(self, task_id: str) -> None:
        attempt = self.cluster.begin(task_id, self.ready[task_id])
        if not attempt:
            self.note("held back")
            return
        job, revision = str(self.cluster.task(task_id).spec.content).split()
        self.note(f"{attempt.agent}, revision {revision}")
        part = "serve" if task_id.endswith(".serve") else "install"
        command = Command(
            *self.locate(task_id), part, {task_id, self.outer(task_id)}, attempt.agent, job, int(revision)
        )
        self.running[task_id] = (attempt, command)
        self.model.begins(command)

    def end(self, task_id: str) -> None:
        attempt, command = self.running.pop(task_id)
        result = failure(Reason.EXIT_CODE, "", exit_code=1) if self.random.random() < self.failing else success()
        if self.is_cancelled(task_id):
            result = self.random.choice((result, Result(Status.CANCELLED, reason=Reason.CANCELLED)))
        self.cluster.backend.ends(attempt, result)
        status = self.cluster.task(task_id).status
        self.note(status)
        self.model.ends(command, status)

    def approve(self, task_id: str) -> None:
        assert self.cluster.approvals.approve_task(task_id, ANN)["answer"] is Answer.CONFLICT, "Ann approves her run"
        assert self.cluster.approvals.approve_task(task_id, BOB)["answer"] is Answer.OK, "Bob can't approve"
        release, _ = self.locate(task_id)
        release.approved = True
        release.unapproved.clear()

    def reject(self, task_id: str) -> None:
        assert self.cluster.approvals.reject_task(task_id, BOB)["answer"] is Answer.OK, "Bob can't reject"
        self.locate(task_id)[0].round.disturbed = True

    def wait_minutes(self, minutes: int) -> None:
        self.cluster.clock.advance(minutes * MINUTE)

    def cancel(self, target: str) -> None:
        self.cluster.cancel(target)
        self.locate(target)[0].round.disturbed = True

    def retry(self, target: str) -> None:
        with suppress(InvalidTask, InvalidWorkflow):
            self.cluster.retry(target)
        release, step = self.locate(target)
        if self.note_retry(target) and step == "deploy" and self.model.is_staged(release):
            self.cluster.settle()
            assert target in self.cluster.unfinished(), "a retry is accepted and runs nothing"

    def add_machine(self, run_id: str) -> None:
        machine = self.random.choice(CHANGING)
        self.note(machine)
        with suppress(InvalidWorkflow):
            self.cluster.service.retry_on_machine(run_id, machine, ANN)
        if self.note_retry(run_id):
            self.releases[run_id].added.add(machine)

    def note_retry(self, target: str) -> bool:
        """Return whether the retry was accepted."""
        reopened = set(self.cluster.unfinished()).difference(self.unfinished, self.ready)
        if reopened:
            release, step = self.locate(target)
            self.green.discard(release.id)
            self.model.retried(release, step, reopened)
        else:
            self.note("refused")
        return bool(reopened)

    def edit(self, job: str) -> None:
        self.revisions[job] += 1
        self.cluster.put_job(self.shape.job(job, self.revisions[job]))
        self.model.world = self.model.world._replace(revision=self.revisions["install"])

    def switch(self, machine: str) -> None:
        world = self.model.world
        if machine in world.machines:
            self.change(machine, world._replace(off=world.off ^ {machine}))
        else:
            self.relabel(machine)

    def relabel(self, machine: str) -> None:
        world = self.model.world
        self.change(machine, world._replace(machines=world.machines ^ {machine}, off=world.off - {machine}))

    def change(self, machine: str, world: World) -> None:
        self.model.world = world
        role = "web" if machine in world.machines else "spare"
        self.note("off" if machine in world.off else f"on, role={role}")
        self.cluster.set_machine(machine, role, on=machine not in world.off)

    def outer(self, target: str) -> str:
        """Return the step of a release that a task belongs to."""
        run_id = target.partition(".")[0]
        if run_id not in self.parents:
            self.parents[run_id] = str(self.cluster.redis.hget(self.cluster.keys.workflow(run_id), "parent") or "")
        return self.parents[run_id] or target

    def locate(self, target: str) -> tuple[Release, str]:
        """Return the release of a task or run, and the name of the step."""
        run_id, _, step = self.outer(target).partition(".")
        return self.releases[run_id], "deploy" if self.shape.one_command else step.partition(".")[0]

    def name(self, target: Any) -> str:
        if not str(target).startswith(("install-", *self.releases)):
            return str(target)
        release, _ = self.locate(target)
        name = self.outer(target).replace(release.id, f"#{release.number}")
        return name if self.outer(target) == target else f"{name}/{target.partition('.')[2]}"


class NeglectedReleaseStory(ReleaseStory):
    """Every job has a rollback and an approval. Runs often expire or are cancelled, and are then retried."""

    def generate_shape(self) -> Shape:
        shape = super().generate_shape()
        if shape.one_command:
            return shape
        return replace(shape, undo=shape.undo or "single", approval=shape.approval or "deploy")

    def moves(self) -> list[Move]:
        ended = [run.id for run in self.releases.values() if run not in self.model.open and run.id not in self.green]
        return [
            *super().moves(),
            Move(5, self.wait_minutes, self.waits(31) if self.requests else []),
            Move(2, self.cancel, [release.id for release in self.model.open if not release.worlds]),
            Move(6, self.retry, ended),
            Move(2, self.edit, ["release"] if ended else []),
        ]


class DeclaredReleaseStory(ReleaseStory):
    """It has a rollback, and never only an alarm."""

    def generate_shape(self) -> Shape:
        shape = super().generate_shape()
        while not shape.undo:
            shape = super().generate_shape()
        with_staging = shape.staging and shape.undo != "reached" and self.random.random() < 0.5
        return replace(shape, undoes=("staging", "deploy") if with_staging else ("deploy",))

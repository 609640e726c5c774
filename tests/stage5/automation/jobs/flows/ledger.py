"""Runs the commands of a workflow for real, and lets a test choose when each one starts and ends."""

import subprocess
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any

from common.domain.result import Reason, Result, failure
from common.domain.status import Answer
from common.domain.task import Task
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows, returning
from tests.support.store_clock import next_millisecond

Steps = dict[str, dict[str, Any]]
MACHINES = ["web1", "web2"]
EACH: dict[str, Any] = {"onEach": MACHINES}


def rollback(*undoes: str, **fields: Any) -> dict[str, Any]:
    return {"when": "failure", "undoes": list(undoes), **fields}


def clean_up(*undoes: str, **fields: Any) -> dict[str, Any]:
    return {"when": "always", "undoes": list(undoes), **fields}


class Ledger:
    """Each command appends the name of its step to a file, and fails if that step is broken."""

    def __init__(self, flows: Flows, directory: Path) -> None:
        self.flows = flows
        self.run = ""
        self._directory = directory
        self._running: dict[str, Task] = {}
        for machine in MACHINES:
            flows.backend.agent(machine)

    def with_commands(self, steps: Steps) -> Steps:
        return {
            name: step if "job" in step else {"content": f"echo {name} >> ledger; test ! -e broken-{name}", **step}
            for name, step in steps.items()
        }

    def put_job(self, job_id: str, steps: Steps, **fields: Any) -> None:
        self.flows.put_job({"jobId": job_id, "workflow": {"tasks": self.with_commands(steps)}, **fields})

    def start(self, steps: Steps) -> None:
        """Store these steps as the job `release`, and start a run."""
        self.put_job("release", steps, oneAtATime=True)
        self.run = self.flows.run("release")

    def retry(self) -> None:
        next_millisecond(self.flows.redis)
        assert self.flows.service.retry_workflow(self.run, ANN) is Answer.OK

    @property
    def status(self) -> str:
        return str(self.flows.store.workflow_status(self.run))

    def play(self, *broken: str, random: Random | None = None, until: Callable[[], object] = lambda: False) -> str:
        """Run all commands, and return the new lines of the ledger.

        Commands that are ready together end in the reverse order of the alphabet, or else in a random one.
        """
        for file in self._directory.glob("broken-*"):
            file.unlink()
        for name in broken:
            (self._directory / f"broken-{name}").touch()
        ledger = self._directory / "ledger"
        ledger.write_text("")
        while self.start_ready() and not until():
            self.end(random.choice(sorted(self._running)) if random else max(self._running))
        next_millisecond(self.flows.redis)
        assert self.flows.violations() == []
        return " ".join(ledger.read_text().split())

    def start_ready(self) -> list[str]:
        """Give the ready tasks to their agents, and return the ids of all that are running."""
        for task_id in self.flows.ready():
            agent = self.flows.task(task_id).spec.labels.get("dts.agent", "agent-1")
            self._running[task_id] = self.flows.backend.run(task_id, agent)
        return sorted(self._running)

    def end(self, task_id: str, result: Result | None = None) -> None:
        """Run the command of a running task, and report its own result or the given one."""
        command = str(self.flows.task(task_id).spec.content)
        code = subprocess.run(["/bin/sh", "-c", command], cwd=self._directory, check=False).returncode
        own = failure(Reason.EXIT_CODE, f"exit code {code}", exit_code=code) if code else returning(None)
        self.flows.backend.ends(self._running.pop(task_id), result or own)

"""Machines that only pretend to execute the commands, and write into the ledger what those would have done."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from tests.stage5.automation.ledger.ledger import Ledger, Line, Outcome
from tests.stage5.automation.ledger.setups import ZONES, Setup, Work, day_in
from tests.stage5.automation.ledger.system import Command, System

REGULAR_RUN = re.compile(r"\.(\d{8}T\d{6}Z)$")
"""How the id of a run ends that a schedule has started at its time."""
PAYMENTS = ("pay", "mail")


def time_in_id(run_id: str) -> int:
    """Return the time for which a schedule has started a run, or 0."""
    found = REGULAR_RUN.search(run_id)
    return int(datetime.fromisoformat(found[1]).timestamp()) if found else 0


@dataclass
class Task:
    """A command that waits for a machine, or runs."""

    command: Command
    line: Line | None
    """None for `audit` and `refund`, which do no work of a job."""
    attempt: int = 0


class Machines:
    def __init__(self, system: System, ledger: Ledger, setups: dict[str, Setup], note: Callable[[str], None]) -> None:
        self.system = system
        self.tasks: dict[str, Task] = {}
        self.asked_at: dict[str, int] = {}
        """When a person has started a run, which may then wait for its turn."""
        self.insisted: set[str] = set()
        """The runs that somebody has started or retried with --again."""
        self.chosen: set[Work] = set()
        """The unknown work that somebody has chosen in a repair."""
        self._ledger = ledger
        self._setups = setups
        self._note = note
        self._runs: dict[str, Line] = {}

    def take(self, task_ids: list[str], now: int) -> None:
        """Note the new tasks among these."""
        for task_id in task_ids:
            if task_id not in self.tasks:
                command = self.system.command(task_id)
                self.tasks[task_id] = Task(command, self._line_of(command, now))

    def begin(self, task_id: str) -> bool:
        """Returns False if the task has to wait for its turn."""
        task = self.tasks[task_id]
        if task.attempt:
            return True
        task.attempt = self.system.begin(task_id)
        if task.attempt and task.line:
            task.line.has_begun = True
            if task.command["name"] in PAYMENTS:
                self._ledger.begin_payment(task.line, once=self._setups[task.line.work.job].once)
        return bool(task.attempt)

    def end(self, task_id: str, outcome: Outcome) -> bool:
        """Returns False if the task has to wait for its turn."""
        task = self.tasks[task_id]
        command = task.command
        if outcome != "cancelled" and not self.begin(task_id):
            return False
        if command["name"] == "refund":
            # A refund that fails leaves the work to a person.
            outcome = "done"
            self.begin(task_id)
            self._ledger.refund(command["workflow"])
        self._note(f"{task_id} {outcome}{'' if task.attempt else ' before it began'}")
        self._report(task, outcome)
        del self.tasks[task_id]
        if task.line:
            self._write(task, task.line, outcome)
        return True

    def remove_job(self, job_id: str) -> None:
        """Remove a job, and note the runs that this cancels because they have not begun."""
        self.system.remove_job(job_id)
        for task_id in list(self.tasks):
            if self.system.is_cancelled(task_id):
                self.end(task_id, "cancelled")

    def _report(self, task: Task, outcome: Outcome) -> None:
        task_id = task.command["task_id"]
        if outcome == "done":
            self.system.succeed(task_id, task.attempt, task.command["day"] if "night" in self._setups else None)
        elif outcome == "failed":
            self.system.fail(task_id, task.attempt)
        elif outcome == "lost":
            self.system.lose_agent(task_id)
        else:
            self.system.cancel(task.command["workflow"] or task_id)
            if task.attempt:
                self.system.stop(task_id, task.attempt, "CANCELLED")

    def _write(self, task: Task, line: Line, outcome: Outcome) -> None:
        setup = self._setups[line.work.job]
        name = task.command["name"]
        if name in PAYMENTS and task.attempt:
            self._ledger.end_payment(line, outcome, once=setup.once)
        is_last_command = outcome != "done" or name == "confirm" or not setup.is_workflow
        if is_last_command and line.run_id in self._runs:
            self._ledger.end(line, outcome)
            del self._runs[line.run_id]

    def _line_of(self, command: Command, now: int) -> Line | None:
        if command["name"] in ("audit", "refund"):
            return None
        work = self._work_of(command)
        setup = self._setups[work.job]
        if setup.name == "night" and not command["workflow"]:
            # A repair runs the job of the step alone. That pays, but is no run of `night`.
            return Line(work, command["task_id"], is_meant=work._replace(job="wages") in self.chosen)
        run_id = command["workflow"] if setup.is_workflow else command["task_id"]
        if run_id not in self._runs:
            line = Line(work, run_id)
            self._describe(line, setup, now)
            self._note(f"{run_id} starts {work}")
            self._ledger.start(line)
            self._runs[run_id] = line
        return self._runs[run_id]

    def _work_of(self, command: Command) -> Work:
        if command["name"] == "clicks":
            return Work("clicks", command["scheduled_at"][:16])
        job = "mail" if command["name"] == "mail" else next(iter(self._setups))
        return Work(job, command["day"], command["region"])

    def _describe(self, line: Line, setup: Setup, now: int) -> None:
        """Find out whether a new run may repeat its work, and whether it may be repeated."""
        work = line.work
        ledger = self._ledger
        scheduled_at = time_in_id(line.run_id)
        is_retry = any(other.run_id == line.run_id for other in ledger.lines[work])
        is_hour_of_today = work.job == "live" and scheduled_at > 0 and not is_retry
        is_follower_again = not setup.once and ledger.has_newer_input(work) and not ledger.is_closed(work)
        line.is_meant = line.run_id in self.insisted or work in self.chosen or is_hour_of_today or is_follower_again
        self.insisted.discard(line.run_id)
        self.chosen.discard(work)

        # The `once` of `night` is that of its step.
        if (setup.once and work.job != "night") or work.job in ("mail", "clicks"):
            return
        if scheduled_at and work.job != "live":
            return
        time = scheduled_at or self.asked_at.pop(line.run_id, now)
        earlier_trials = [other for other in ledger.lines[work] if other.run_id == line.run_id and other.may_be_trial]
        line.may_be_trial = bool(earlier_trials) or work.day >= str(min(day_in(zone, time) for zone in ZONES))
        is_new = work not in ledger.owed and not ledger.must_refuse(work) and not is_retry
        is_over = any(work.day < str(setup.today(times, now)) for times in setup.schedules.values())
        has_only_trials = all(other.is_trial for other in ledger.lines[work])
        line.is_trial = is_new and has_only_trials and not is_over and setup.asks_later(work, now)

"""Selects the events of a run that explain a violation: the faults, and what happened to its tasks."""

import json
import re
from collections.abc import Iterator, Mapping
from string import ascii_uppercase

from common.domain.status import Answer
from dts_simulation.cluster import Cluster, TraceEvent
from dts_simulation.guards.experiment import Recording, Step
from dts_simulation.machine import SimulatedCommand
from dts_simulation.plan import Fault, Plan
from dts_simulation.run import run_cluster
from dts_simulation.sequence_diagram import SHOWN

REFUSALS = (Answer.FENCED, Answer.STALE_ATTEMPT, Answer.STALE_STATE, Answer.TERMINAL)
CALLS = SHOWN | {"/agent/v1/start", "/agent/v1/report"}
WITHOUT_END = ("kill", "stop")


def tasks_of(violation: str, plan: Plan) -> dict[str, str]:
    """Return a letter for each task that a violation of this plan names, or whose history it cites."""
    run_cluster(cluster := Cluster(plan))
    call, keys = cluster.servers["redis"].call, cluster.keys
    histories = {task: call("LRANGE", keys.history(task), 0, -1) for task in call("ZRANGE", keys.all_tasks, 0, -1)}
    found = [task for task in histories if _mentions(violation, task)]
    for line in map(str.strip, violation.splitlines()):
        # Tasks of one batch have equal entries. One of them is enough.
        owners = [task for task, history in histories.items() if line in history]
        if sum(task in found for task in owners) < violation.count(line):
            found += [task for task in owners if task not in found][:1]
    return dict(zip((task for task in histories if task in found), ascii_uppercase, strict=False))


def _mentions(text: str, task: str) -> bool:
    """The id of a step is also the beginning of its items' ids."""
    return bool(re.search(rf"{re.escape(task)}(?!\.\d)", text))


class Recorder:
    """Records one run. It only reads, so the run is the same as without it. `violation` is the one to explain."""

    def __init__(self, plan: Plan, tasks: Mapping[str, str], violation: str = "") -> None:
        self._tasks, self._violation = tasks, violation
        self._steps: list[Step] = []
        self._entries_read = dict.fromkeys(tasks, 0)
        self._epochs: dict[int, str] = {}
        self._cluster = Cluster(plan, self._on_event)
        self._store = self._cluster.servers["redis"]
        for member in self._cluster.members.values():
            member.machine.on_change = self._on_command

    def run(self) -> Recording:
        result = run_cluster(self._cluster)
        steps = sorted(self._steps, key=lambda step: step.at)
        violations = [self._violation] if self._violation else result.violations
        for long, short in (*self._tasks.items(), *self._epochs.items()):
            violations = [text.replace(str(long), short) for text in violations]
        return Recording(self._cluster.plan, self._tasks, steps, violations)

    def _on_command(self, command: SimulatedCommand, what: str) -> None:
        task = command.task
        if task.task_id in self._tasks:
            values = {"task": f"{self._tasks[task.task_id]}#{task.attempt}", "code": str(command.code)}
            twice = what == "start" and any(other.task.task_id == task.task_id for other in self._cluster.commands())
            at, name = self._cluster.loop.now, command.machine.name
            self._steps.append(Step(at, name, "", f"command.{what}", values, evidence=twice))

    def _on_event(self, event: TraceEvent) -> None:
        if isinstance(fault := event.about, Fault):
            kind = "isolate" if fault.kind == "cut" and not fault.other else fault.kind
            self._steps.append(Step(event.at, fault.target, "", f"fault.{kind}", {"other": fault.other}))
            if kind not in WITHOUT_END:
                self._steps.append(Step(event.at + fault.lasts, fault.target, "", "fault.over"))
        elif event.what == "dies":
            self._steps.append(Step(event.at, event.source, "", "step.dies"))
        elif event.what == "campaign" and event.source.startswith("scheduler") and not event.fate:
            self._note_leader(event)
        elif event.target:
            for task in self._tasks:
                self._steps += self._changes(event, task) or self._message(event, task)
            self._store.last_script = ((), None)

    def _note_leader(self, event: TraceEvent) -> None:
        epoch = int(self._cluster.servers[event.target].last_script[1])
        if epoch and epoch not in self._epochs:
            # Count from 1, as the demos do.
            self._epochs[epoch] = str(len(self._epochs) + 1)
            self._steps.append(Step(event.at, event.source, "", "step.leads", {"epoch": self._epochs[epoch]}))

    def _changes(self, event: TraceEvent, task: str) -> list[Step]:
        """Return a step for each entry that this message has added to the task's history."""
        if event.target != self._store.name:
            return []
        steps = []
        for raw in self._store.call("LRANGE", self._cluster.keys.history(task), self._entries_read[task], -1):
            self._entries_read[task] += 1
            entry, kind = json.loads(raw), "step.change"
            name = self._tasks[task] + (f"#{entry['attempt']}" if int(entry["attempt"]) else "")
            status = entry["to"] + (f" ({entry['reason']})" if entry["verb"] == "requeue" else "")
            values = {"verb": entry["verb"], "task": name, "status": status}
            if entry["verb"] == "assign" and "epoch" in entry:
                epoch = self._epochs[int(entry["epoch"])]
                kind, values = "step.assign", values | {"agent": entry["agent"], "epoch": epoch}
            if entry["verb"] != "dispatched":
                steps.append(Step(*event[:3], kind, values, event.fate, raw in self._violation))
        return steps

    def _message(self, event: TraceEvent, task: str) -> list[Step]:
        """Return a step for a message about the task that has changed nothing in the store, if it matters."""
        if event.what == "LPUSH":
            return [Step(*event[:3], "step.send", sent, event.fate) for sent in self._queued(event.about, task)]
        if event.what == "take" and not event.fate:
            taken = self._queued(self._cluster.servers[event.target].last_script[1], task)
            return [Step(event.at, event.target, event.source, "step.deliver", values) for values in taken]
        if not _mentions(repr(event.about), task) or event.what == "dispatched":
            return []
        values = {"verb": event.what, "task": self._tasks[task]}
        if refusal := self._refusal(task):
            return [Step(*event[:3], "step.refused", values | {"answer": refusal}, event.fate)]
        if event.what in CALLS and (event.fate or event.target not in self._cluster.servers):
            return [Step(*event[:3], "step.call", values, event.fate)]
        return []

    def _queued(self, content: object, task: str) -> Iterator[dict[str, str]]:
        """Describe the dispatches and results for a task among the words of a request to a queue, or of its answer."""
        if isinstance(content, list | tuple):
            for part in content:
                yield from self._queued(part, task)
        elif isinstance(content, str) and content.startswith("{") and task in content:
            message, letter = json.loads(content), self._tasks[task]
            for order in message.get("tasks", ()):
                if order["taskId"] == task:
                    yield {"message": f"{message['kind']} {letter}#{order['attempt']}"}
            for update in message.get("updates", ()):
                if update["of"]["task_id"] == task and "result" in update:
                    yield {"message": f"report {letter}#{update['of']['attempt']}"}

    def _refusal(self, task: str) -> str:
        """Return how the last script has refused to change this task, or ''. Scripts answer for each task in turn."""
        (keys, answers), own = self._store.last_script, self._cluster.keys.history(task)
        before, _, after = own.partition(task)
        histories = [key for key in keys if key.startswith(before) and key.endswith(after)]
        if own not in histories or not isinstance(answers, list) or len(answers) != len(histories):
            return ""
        answer = answers[histories.index(own)]
        return str(answer[0]) if answer and answer[0] in REFUSALS else ""

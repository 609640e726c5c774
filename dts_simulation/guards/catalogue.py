"""The guards: the lines of each, and the tasks and faults that it is there for.

Their descriptions are in en.toml and zh-CN.toml.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random

from dts_simulation.plan import ClusterSize, Fault, Plan, TaskKind

SCRIPTS = "common/store/scripts"
OUTAGE = "stage5_ops/agents/unreachable/agent"
FLOWS = "stage5_ops/automation/jobs/flows"
SIZES = ClusterSize(tasks=12)
OTHER_FAULTS = 2
"""How many random faults a run has at most, besides those of the guard."""


@dataclass(frozen=True, slots=True)
class Edit:
    """Replaces `old`, a part of exactly one line in the file or folder `path`."""

    path: str
    old: str
    new: str


@dataclass(frozen=True, slots=True)
class Guard:
    """A safety check. With random tasks and faults alone, it can take hundreds of runs until one needs it."""

    stage: int
    prevents: str
    """The kind of violation, as in `SimulationResult.kinds`."""
    edits: Sequence[Edit]
    tasks: Sequence[TaskKind]
    faults: Sequence[Fault] = ()
    slots: int = 8
    lists: int = 0

    def plan(self, seed: int) -> Plan:
        """Return a plan with the guard's tasks and faults. The seed shifts these faults, and adds others."""
        random, usual = Random(f"guard {seed}"), Plan.of(seed, self.stage, SIZES, lists=False)
        own = [replace(fault, at=fault.at * random.uniform(0.8, 1.2)) for fault in self.faults]
        faults = sorted([*own, *usual.faults[:OTHER_FAULTS]])
        return replace(usual, faults=faults, kinds=self.tasks, slots=self.slots, lists=self.lists)


LONG = TaskKind(5.0)
WAITING = TaskKind(7.0, waits=True)
DISCONNECTED = Fault(0.5, "cut", "agent-1", 10.0)

GUARDS: Mapping[str, Guard] = {
    "spool": Guard(
        stage=1,
        prevents="spool",
        edits=[Edit("stage1_mvp/agent", "self._write_to_disk(results)", "pass")],
        tasks=[TaskKind(0.5)],
        faults=[Fault(0.3, "down", "redis", 3.0), Fault(2.0, "kill", "agent-1", 0.5)],
    ),
    "lease": Guard(
        stage=2,
        prevents="I7",
        edits=[
            Edit("stage1_mvp/agent", "if too_late and not self._may_run_without_lease():", "if False:"),
            Edit("stage1_mvp/agent", "self._on_deadline(deadline)", "pass"),
        ],
        tasks=[LONG],
        faults=[DISCONNECTED],
    ),
    "epoch": Guard(
        stage=2,
        prevents="I12",
        edits=[Edit(SCRIPTS, "if callers_epoch < newest then", "if false then")],
        tasks=[TaskKind(0.5, failures=1)],
        faults=[Fault(at, "freeze", seconds=3.5, point="agent-chosen") for at in (0.0, 2.5)],
    ),
    "status": Guard(
        stage=2,
        prevents="I7",
        edits=[
            Edit(SCRIPTS, "elseif status ~= expected.status or task.boot ~= expected.boot then", "elseif false then")
        ],
        tasks=[TaskKind(1.5), TaskKind(0.1)],
        faults=[Fault(0.5, "slow", seconds=5.0)],
        slots=1,
    ),
    "limit": Guard(
        stage=2,
        prevents="I18",
        edits=[Edit(SCRIPTS, "if redis.call('SCARD', limit) >= (tonumber(slots) or 1) and", "if false and")],
        tasks=[TaskKind(0.5, limit=1)],
    ),
    "cancel": Guard(
        stage=3,
        prevents="I15",
        edits=[Edit("stage3_kafka/scheduler/scans/reconciliation.py", "if cancels:", "if False:")],
        tasks=[TaskKind(30.0, cancelled=True)],
        faults=[Fault(0.1, "down", "bus", 0.6)],
    ),
    "requeue": Guard(
        stage=4,
        prevents="I2",
        edits=[Edit("stage2_zk/scheduler", "if suspects:", "if False:")],
        tasks=[TaskKind(1.0)],
        faults=[Fault(0.5, "power", "agent-1", 3.0)],
    ),
    "attempt": Guard(
        stage=4,
        prevents="I5",
        edits=[
            Edit(
                SCRIPTS, "is_own_attempt = task.attempt == result.attempt and task.agent", "is_own_attempt = task.agent"
            ),
            Edit(SCRIPTS, "elseif task.attempt ~= result.attempt then", "elseif false then"),
        ],
        tasks=[TaskKind(0.2, failures=2)],
        faults=[Fault(0.1, "repeat", seconds=2.0)],
    ),
    # The start gate and the agent both check this. Either is enough, so both are removed.
    "boot": Guard(
        stage=4,
        prevents="I7",
        edits=[
            Edit(
                SCRIPTS,
                "elseif task.agent ~= agent.name or task.boot ~= agent.boot or not has_lease then",
                "elseif false then",
            ),
            Edit("stage3_kafka/agent", "if message.body.boot == self._assigned_attempts.boot:", "if True:"),
        ],
        tasks=[TaskKind(0.5)],
        faults=[Fault(0.3, "kill", "agent-1", 0.5)],
    ),
    "wait": Guard(
        stage=5,
        prevents="overlap",
        edits=[Edit(SCRIPTS, "task.status == 'RUNNING' and task.onAgentLost == 'wait'", "false")],
        tasks=[WAITING],
        faults=[DISCONNECTED],
    ),
    "outage": Guard(
        stage=5,
        prevents="outlast",
        edits=[Edit(OUTAGE, "if not any(_waits(running)", "if True or not any(_waits(running)")],
        tasks=[WAITING],
        faults=[DISCONNECTED],
    ),
    "outage-kill": Guard(
        stage=5,
        prevents="overlap",
        edits=[Edit(OUTAGE, "self._others.add(running)", "pass")],
        tasks=[WAITING, LONG],
        faults=[DISCONNECTED],
    ),
    "fence": Guard(
        stage=5,
        prevents="overlap",
        edits=[Edit(OUTAGE, "min(self._limits.values(), default=math.inf)", "math.inf")],
        tasks=[TaskKind(1000.0, waits=True)],
        faults=[Fault(0.5, "freeze", "agent-1", 45.0)],
    ),
    "grant": Guard(
        stage=5,
        prevents="outlast",
        edits=[Edit(OUTAGE, "return not self._outage and self._asked[1] == self._losses", "return True")],
        tasks=[WAITING, TaskKind(0.05, failures=6)],
        faults=[Fault(0.5, "freeze", "api-1", 1.4)],
    ),
    # Assignments are paced too, so only an agent that has stalled needs the check at the gate.
    "rate": Guard(
        stage=5,
        prevents="I51",
        edits=[Edit("stage5_ops/automation/rates/scripts/rates.lua", "if due > Time.now then", "if false then")],
        tasks=[TaskKind(0.5, rate="10/s")],
        faults=[Fault(0.5, "freeze", "agent-2", 1.0)],
    ),
    # The script checks the step and the id of each item. Either is enough, so both are removed.
    "items": Guard(
        stage=5,
        prevents="I4",
        edits=[
            Edit(FLOWS, "not Steps.step_is(step, 'open', round) or tonumber(cursor or 0) ~= made", "false"),
            Edit(FLOWS, "elseif redis.call('EXISTS', space .. 'task:' .. id) == 1 then", "elseif false then"),
        ],
        tasks=[TaskKind(0.1)],
        faults=[Fault(0.0, "freeze", seconds=7.0, point="items-admitted")],
        lists=1,
    ),
    "list": Guard(
        stage=5,
        prevents="I33",
        edits=[Edit(FLOWS, "step.stored.items_digest != self._digest", "False")],
        tasks=[TaskKind(0.1)],
        lists=3,
    ),
    "one-at-a-time": Guard(
        stage=5,
        prevents="I45",
        edits=[Edit(SCRIPTS, "task.behind and RunOrder.must_wait(task, task.workflow)", "false")],
        tasks=[TaskKind(0.1)],
        lists=2,
    ),
    "never-began": Guard(
        stage=5,
        prevents="I50",
        edits=[Edit(FLOWS, "not has_work_to_undo(undone, task.workflow, undone_at or '')", "false")],
        tasks=[TaskKind(0.1)],
        lists=2,
    ),
    "newer-run": Guard(
        stage=5,
        prevents="I46",
        edits=[Edit("stage5_ops/automation/jobs/scripts", "tonumber(number) > tonumber(own)", "false")],
        tasks=[TaskKind(0.1)],
        lists=2,
    ),
    "ask-again": Guard(
        stage=5,
        prevents="I47",
        edits=[Edit("stage5_ops/automation/approvals/scripts", "Gates.rule_for(task, workflow, not with_step)", "nil")],
        tasks=[TaskKind(0.1)],
        lists=2,
    ),
    "approved-revision": Guard(
        stage=5,
        prevents="I48",
        edits=[Edit(FLOWS, "pins := pins_of(self._store, steps)", "pins := machine and pins_of(self._store, steps)")],
        tasks=[TaskKind(0.1)],
        lists=2,
    ),
}

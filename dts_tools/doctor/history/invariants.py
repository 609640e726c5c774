"""The invariants I1 to I55, and violations of them."""

from dataclasses import dataclass
from enum import StrEnum


class RecordKind(StrEnum):
    """The records for checking invariants, with their options of `dts doctor --history`."""

    STORE = ""
    """Hashes and histories, which always exist."""
    JOURNAL = "--journal"
    CLIENT_LOG = "--client-log"
    REST = "a system at rest"
    """What is left when all tasks have ended."""


@dataclass(frozen=True, slots=True)
class Invariant:
    """A statement that holds whatever fails."""

    name: str
    holds: str
    """The statement, as a sentence without a full stop."""
    needs: RecordKind = RecordKind.STORE
    """The record that is required to check it."""
    more: RecordKind = RecordKind.STORE
    """A record that allows to check more of it."""


I1 = Invariant("I1", "every task whose submission was confirmed exists until its retention ends", RecordKind.CLIENT_LOG)
I2 = Invariant("I2", "every task has ended, changes within 30 s, or has a reason to wait")
I3 = Invariant("I3", "every change of status is allowed, and starts from the status before it")
I4 = Invariant("I4", "a final state changes only by a recorded retry")
I5 = Invariant("I5", "the attempt number rises by one with each assignment, and only then")
I6 = Invariant("I6", "an attempt starts at most once", RecordKind.JOURNAL)
I7 = Invariant("I7", "runs of one task never overlap", RecordKind.JOURNAL)
I8 = Invariant("I8", "every start had permission, and none comes after the task has ended", RecordKind.JOURNAL)
I9 = Invariant(
    "I9",
    "the stored result is that of the current attempt, and a call succeeds only with a whole answer",
    more=RecordKind.JOURNAL,
)
I10 = Invariant(
    "I10", "a task is retried no sooner or more often than allowed, and loses at most maxLost or DTS_MAX_LOST agents"
)
I11 = Invariant("I11", "one requestId creates one task", more=RecordKind.CLIENT_LOG)
I12 = Invariant("I12", "an old leader assigns nothing after a newer one has")
I13 = Invariant(
    "I13", "only an agent's newest boot gets tasks, and runs at most as many as it has slots", more=RecordKind.JOURNAL
)
I14 = Invariant("I14", "a cancelled task never starts; if it was running, it is stopped soon", more=RecordKind.JOURNAL)
I15 = Invariant(
    "I15", "when all tasks have ended, no process, message, node or wrong index entry is left", RecordKind.REST
)
I16 = Invariant("I16", "every time of a schedule is either fired, skipped or missed")
I17 = Invariant("I17", "a task's dependencies are evaluated once, after all of them have ended")
I18 = Invariant("I18", "no concurrency limit is ever exceeded")
I19 = Invariant("I19", "a restored system assigns no task and fires no schedule until it is resumed")
I20 = Invariant("I20", "only a report, a proof, its time limit or an admin ends an attempt that waits for its agent")
I21 = Invariant("I21", "a revoked agent starts and reports nothing")
I22 = Invariant("I22", "a run of a job records the newest revision, and has its content, files and parameters")
I23 = Invariant("I23", "by the audit log, a secret was given only to a task and an agent that may have it")
I24 = Invariant("I24", "a confirmed task is in Redis or in the archive, once, with all its output and files")
I25 = Invariant("I25", "a task that needs an approval starts only after somebody else has given one in time")
I26 = Invariant("I26", "a task that has not ended in time is marked as late once, and no other task is")
I27 = Invariant("I27", "a schedule runs on no day that its calendar skips")
I28 = Invariant("I28", "one delivery of a webhook starts one run")
I29 = Invariant("I29", "a trusted task gets only results that an admin has chosen, unless its job takes any input")
I30 = Invariant("I30", "an untrusted task does not run on an agent that refuses such tasks", more=RecordKind.JOURNAL)
I31 = Invariant("I31", "no more tasks of a step run together than its atOnce allows, and none before its wave")
I32 = Invariant("I32", "after stopAfter failures, no further task of a step begins")
I33 = Invariant("I33", "a step with forEach has one task for each item of one list, and succeeds only with all of them")
I34 = Invariant("I34", "a step runs with the values that it refers to, and only if its onlyIf holds")
I35 = Invariant("I35", "a step starts at most one child run, unless it is retried")
I36 = Invariant("I36", "a run starts each job that follows it at most once")
I37 = Invariant("I37", "no two runs of a job get the same number")
I38 = Invariant("I38", "an outermost run or a family of tasks has no more tasks than its budget allows")
I39 = Invariant("I39", "inside a cancelled step, nothing is created, opened or assigned, except for its clean-up")
I40 = Invariant("I40", "a job that onEach starts stays on its machine, and has the same revision on all machines")
I41 = Invariant("I41", "a rollback runs on the machines that its rollout reached; a retry redoes undone work")
I42 = Invariant("I42", "no task ran on a machine that its project may not use")
I43 = Invariant("I43", "a task submits others only while its attempt runs and is not being cancelled")
I44 = Invariant("I44", "after the cancel of a task, none of its descendants is assigned, except for clean-ups")
I45 = Invariant("I45", "runs that take turns never overlap, and with oneAtATime they begin in their order")
I46 = Invariant("I46", "a run that works on a machine after a newer run, or follows an older one, has a warning")
I47 = Invariant("I47", "after a manual retry, a step behind an approved one begins only with a new approval")
I48 = Invariant("I48", "a child run has the revisions that its step has recorded")
I49 = Invariant(
    "I49", "only a running attempt stores progress; later ones get it, until a manual retry", more=RecordKind.JOURNAL
)
I50 = Invariant("I50", "a failed run undoes all work that has begun, and no other, in reverse order")
I51 = Invariant("I51", "attempts start no faster than their rates allow")
I52 = Invariant("I52", "the work of a failed run that a schedule caused is done, open or closed")
I53 = Invariant("I53", "no schedule, followed run, webhook or repair starts a paused job, and no paused schedule fires")
I54 = Invariant("I54", "each period that a schedule has passed has a record, if the days of its job count")
I55 = Invariant("I55", "no run repeats work that is running or done, unless somebody insists or the repeat is meant")
I56 = Invariant("I56", "work is done only if the newest run that began has succeeded, and was not rolled back")
I57 = Invariant("I57", "with once, the work of a run that was interrupted is unknown")
I58 = Invariant("I58", "the lists and indexes of work agree with its records and runs")
I59 = Invariant("I59", "the work of a follower is not done if one of its inputs has succeeded since its run began")
I60 = Invariant("I60", "a repair or backfill holds back the followers of some work only while that work waits in it")

INVARIANTS = (
    *(I1, I2, I3, I4, I5, I6, I7, I8, I9, I10, I11, I12),
    *(I13, I14, I15, I16, I17, I18, I19, I20, I21, I22, I23, I24),
    *(I25, I26, I27, I28, I29, I30, I31, I32, I33, I34, I35, I36, I37, I38, I39, I40, I41, I42, I43, I44),
    *(I45, I46, I47, I48, I49, I50, I51, I52, I53, I54, I55, I56, I57, I58, I59, I60),
)
"""All invariants, in the order of the report."""


@dataclass(frozen=True, slots=True)
class Violation:
    """A violation of an invariant, with the lines of the records that prove it.

    `task_id` is '' if it concerns several tasks.
    """

    invariant: Invariant
    task_id: str
    seen: str
    evidence: tuple[str, ...] = ()

    def __str__(self) -> str:
        of = f" {self.task_id}" if self.task_id else ""
        lines = "".join(f"\n    {line}" for line in self.evidence)
        return f"{self.invariant.name}{of}: {self.seen}{lines}"

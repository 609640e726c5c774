"""Checks the invariants that concern several tasks: I11, I12, I13, and "once" of I24."""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from common.domain.status import Verb
from dts_tools.doctor.history.holds import HoldPeriod, restores_before
from dts_tools.doctor.history.invariants import I11, I12, I13, I24, Invariant, Violation
from dts_tools.doctor.history.records import Entry, JournalLine, TaskRecords
from dts_tools.doctor.history.transitions import epoch


@dataclass(slots=True)
class _Span:
    """The first and the last entry of a leader's term, or of an agent's boot."""

    first: Entry
    last: Entry

    def note(self, entry: Entry) -> None:
        if entry.at < self.first.at:
            self.first = entry
        if entry.at >= self.last.at:
            self.last = entry


class Assignments:
    """Records when each term acted, and when each boot got tasks. Keeps only two entries for each."""

    def __init__(self, holds: Sequence[HoldPeriod] = ()) -> None:
        """Epochs start again with each of the `holds`."""
        self._holds = holds
        self._terms: dict[tuple[int, int], _Span] = {}
        self._boots: dict[str, dict[str, _Span]] = defaultdict(dict)

    def note(self, life: TaskRecords) -> None:
        """Record the entries of a task's history."""
        for entry in life.entries:
            if term := epoch(entry):
                restores = restores_before(entry.at, self._holds)
                self._terms.setdefault((restores, term), _Span(entry, entry)).note(entry)
            if entry.verb is Verb.ASSIGN:
                agent, boot = entry.boot
                self._boots[agent].setdefault(boot, _Span(entry, entry)).note(entry)

    def violations(self) -> Iterator[Violation]:
        """Yield terms and boots that acted after a newer one had begun."""
        by_number = [(f"epoch {term}", span) for (_, term), span in sorted(self._terms.items())]
        yield from _interleaved(I12, by_number, "acted")
        for agent, boots in sorted(self._boots.items()):
            by_time = sorted(boots.items(), key=lambda boot: boot[1].first.at)
            yield from _interleaved(I13, [(f"boot {boot} of {agent}", span) for boot, span in by_time], "got a task")


def _interleaved(invariant: Invariant, spans: list[tuple[str, _Span]], did: str) -> Iterator[Violation]:
    longest: tuple[str, _Span] | None = None
    for name, span in spans:
        if longest and longest[1].last.at > span.first.at:
            late = longest[1].last
            seen = f"{longest[0]} {did} {late.at - span.first.at:.3f} s after {name} had"
            yield Violation(invariant, "", seen, (span.first.raw, late.raw))
        if longest is None or span.last.at > longest[1].last.at:
            longest = name, span


class AgentConcurrency:
    """Counts how many tasks ran at once on each agent, according to the journals."""

    def __init__(self, slots: Mapping[str, int]) -> None:
        self._slots = slots
        self._moments: dict[str, list[tuple[float, int, JournalLine]]] = defaultdict(list)

    def note(self, life: TaskRecords) -> None:
        """Record the task's runs. Those without an end in the journal are ignored."""
        ends = {line.attempt: line for line in life.lines if line.what == "end"}
        for line in life.starts:
            given, end = life.granted(line.attempt, Verb.ASSIGN), ends.get(line.attempt)
            if given and end and given.boot[0] in self._slots:
                self._moments[given.boot[0]] += [(line.at, 1, line), (end.at, -1, end)]

    def violations(self) -> Iterator[Violation]:
        """Yield each agent that ran more tasks than it has slots, with the most at once."""
        for agent, moments in sorted(self._moments.items()):
            now, most, worst = 0, 0, None
            # Ends first, because journals are only precise to hundredths of a second.
            for _, step, line in sorted(moments, key=lambda moment: moment[:2]):
                now += step
                if now > most:
                    most, worst = now, line
            if most > self._slots[agent]:
                yield Violation(
                    I13, "", f"{agent} ran {most} tasks at once in {self._slots[agent]} slots", (str(worst),)
                )


class Requests:
    """Records the tasks of each requestId. It may be used again `remembered` seconds after its task has ended."""

    def __init__(self, remembered: float = math.inf) -> None:
        self._remembered = remembered
        self._tasks: dict[str, list[_Lifetime]] = {}

    def note(self, life: TaskRecords) -> Iterator[Violation]:
        """Record a task, and yield requestIds that belong to another one, too."""
        asked = {call.request_id: str(call) for call in life.calls if call.outcome == "ok"}
        if life.stored:
            asked.setdefault(life.stored.request_id, f"hash: requestId {life.stored.request_id}")
        for request_id, evidence in asked.items():
            if not request_id:
                continue
            own, known = _Lifetime.of(life, self._remembered), self._tasks.setdefault(request_id, [])
            if other := next(
                (period.task_id for period in known if period.task_id != own.task_id and period.meets(own)), ""
            ):
                yield Violation(
                    I11, life.task_id, f"requestId {request_id!r} belongs to this task, and to {other}", (evidence,)
                )
            else:
                known.append(own)

    def forget(self, before: float) -> None:
        """Forget what no task that is created from this time on can conflict with."""
        self._tasks = _lasting(self._tasks, before)


class TaskIds:
    """Records when each id was in use. An id can recur in an archive, but only after its earlier task has ended."""

    def __init__(self) -> None:
        self._tasks: dict[str, list[_Lifetime]] = {}

    def note(self, life: TaskRecords) -> Iterator[Violation]:
        """Record a task, and yield a violation if another one had its id at the same time."""
        if life.entries:
            own, known = _Lifetime.of(life, 0.0), self._tasks.setdefault(life.task_id, [])
            if any(period.meets(own) for period in known):
                yield Violation(I24, life.task_id, "it is stored twice", (life.entries[0].raw,))
            known.append(own)

    def forget(self, before: float) -> None:
        """Forget the tasks that ended before this time."""
        self._tasks = _lasting(self._tasks, before)


@dataclass(frozen=True, slots=True)
class _Lifetime:
    task_id: str
    first: float
    last: float

    @classmethod
    def of(cls, life: TaskRecords, longer: float) -> _Lifetime:
        ended = life.entries and life.entries[-1].after.final
        return cls(life.task_id, life.created, life.entries[-1].at + longer if ended else math.inf)

    def meets(self, other: _Lifetime) -> bool:
        return self.first <= other.last and other.first <= self.last


def _lasting(known: Mapping[str, list[_Lifetime]], until: float) -> dict[str, list[_Lifetime]]:
    return {key: kept for key, lives in known.items() if (kept := [period for period in lives if period.last >= until])}

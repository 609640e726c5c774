"""Compares what happened in a chaos run with the messages that a person got. Times are seconds since 1970."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from dts_tools.doctor.history.fault_periods import FaultPeriods
from stage5_ops.automation.notifications.notifier import HELD

HOLDS = (
    "each run succeeded cleanly, ended as people asked, or was reported in order; each problem had one message and end"
)
DELAY = 6.0
"""DTS_PROBLEM_AFTER. Some faults last longer, and most don't."""
SLACK = 30.0
"""Seconds for scans and for the recovery from a fault, on a busy machine."""
ARRIVES_WITHIN = 4 * HELD + SLACK
"""Each fault that hits a sender stops its queue for HELD seconds, and a message can wait through several."""
CLEAN, FAILED, WARNING, MISSED, PROBLEM, RESOLVED = "clean", "failed", "warning", "missed", "problem", "resolved"


@dataclass(frozen=True, slots=True)
class Message:
    """A notification, however often it has arrived with its webhook-id."""

    event: str
    about: str
    """The id of a run, a schedule or a problem."""
    at: float
    arrived: float
    since: float = 0.0
    names: Collection[str] = ()
    """The schedules that a problem holds up."""
    line: str = ""
    project: str = ""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The end of a run, or missed times of a schedule. `event` is the message that it needs, or CLEAN."""

    event: str
    about: str
    at: float
    """When it was stored, which is the order in which messages are decided."""
    series: str = ""
    """The schedule or job whose runs in a row share one message."""
    first_at: float = 0.0
    """When the first task of a workflow ended. Its place in a row is somewhere between this and `at`."""
    outer: str = ""
    """For a failed child run, the outermost run. Only that one has a message."""
    line: str = ""
    """The last line of output of such a child run."""
    created: float = 0.0


@dataclass(frozen=True, slots=True)
class Absence:
    """The only agent with a label was away from `begun`, and had no lease from `lost` on."""

    agent: str
    begun: float
    lost: float
    holds_up: Collection[str]


@dataclass(frozen=True, slots=True)
class Facts:
    """What happened. `ready` is when all processes had started."""

    ready: float
    faults: FaultPeriods
    outcomes: Sequence[Outcome] = ()
    absences: Sequence[Absence] = ()
    silenced: Collection[str] = ()
    forgotten: Collection[str] = ()
    """Problems that were only in the memory of a process that a fault has hit. Their end may be missing."""


def missing_messages(facts: Facts, messages: Sequence[Message]) -> Iterator[str]:
    """Yield the violations that a message which is still on its way could end."""
    yield from _unreported(facts, messages)
    for absence in facts.absences:
        yield from _unreported_absence(absence, messages)
    for problem_id, own in _by_problem(messages).items():
        events = [message.event for message in own]
        if events != [PROBLEM, RESOLVED] * (len(own) // 2) and problem_id not in facts.forgotten:
            yield f"the messages about {problem_id} are not pairs of a problem and its end: {', '.join(events)}"


def wrong_messages(facts: Facts, messages: Sequence[Message]) -> Iterator[str]:
    """Yield each message that came too late, too early, out of order, or without a reason."""
    clean = {outcome.about for outcome in facts.outcomes if outcome.event == CLEAN}
    yield from _wrong_about_children(facts, messages)
    yield from _out_of_order(messages)
    for message in messages:
        name = f"the message `{message.event}` about {message.about}"
        if _delay(message, facts.faults) > ARRIVES_WITHIN:
            yield f"{name} took {message.arrived - message.at:.0f} s"
        if message.event == WARNING and (message.about in clean or not facts.faults.broken):
            yield f"{name} has no cause"
        if message.event != PROBLEM:
            continue
        after_fault = any(begun <= message.at and message.since <= end + SLACK for begun, end in facts.faults.broken)
        if message.about in facts.silenced:
            yield f"{name} was sent although an admin had silenced it"
        elif round(message.at - message.since, 2) < DELAY:
            yield f"{name} was sent after only {message.at - message.since:.1f} s"
        elif not after_fault and message.since > facts.ready:
            yield f"{name} has no cause"


def open_problems(messages: Sequence[Message]) -> list[Message]:
    """Return the messages about problems whose end has not arrived."""
    return [own[-1] for own in _by_problem(messages).values() if own[-1].event == PROBLEM]


def _delay(message: Message, faults: FaultPeriods) -> float:
    """Return its seconds on the way outside of faults. A fault stops the count, and does not start it again."""
    delay, since = 0.0, message.at
    for begun, end in sorted(faults.broken):
        delay += max(0.0, min(begun, message.arrived) - since)
        since = max(since, end)
    return delay + max(0.0, message.arrived - since)


def _out_of_order(messages: Sequence[Message]) -> Iterator[str]:
    """Compare all messages about the runs of a project, and those about each problem."""
    last: dict[tuple[str, str], Message] = {}
    for message in sorted(messages, key=lambda message: message.arrived):
        queue = message.project, message.about if message.event in (PROBLEM, RESOLVED) else ""
        if (newer := last.get(queue)) and newer.at > message.at:
            yield f"`{newer.event}` about {newer.about} came before the older `{message.event}` about {message.about}"
        last[queue] = message


def _wrong_about_children(facts: Facts, messages: Sequence[Message]) -> Iterator[str]:
    failures = [message for message in messages if message.event == FAILED]
    for child in (outcome for outcome in facts.outcomes if outcome.outer):
        own = [message for message in failures if message.about in (child.about, child.outer)]
        if len(own) > 1:
            yield f"the failed child run {child.about} had {len(own)} messages"
        elif own and own[0].line != child.line:
            yield f"the message about {child.outer} lacks the cause in its child run"


def _unreported(facts: Facts, messages: Sequence[Message]) -> Iterator[str]:
    sent = set(map(_key, messages))
    for outcome in facts.outcomes:
        if outcome.event != CLEAN and sent.isdisjoint(map(_key, _row_of(outcome, facts.outcomes))):
            yield f"nobody got the message `{outcome.event}` about {outcome.about}"


def _key(item: Message | Outcome) -> tuple[str, str, float]:
    return item.event, item.about, item.at if item.event == MISSED else 0.0


def _row_of(run: Outcome, outcomes: Sequence[Outcome]) -> Iterator[Outcome]:
    """Yield the run, and those of its series that have ended like it since the last clean one."""
    yield replace(run, about=run.outer or run.about)
    series = [other for other in outcomes if run.series and other.series == run.series]
    clean = [other for other in series if other.event == CLEAN and other.at < (run.first_at or run.at)]
    if run.event == FAILED:
        # A success ends no row if a newer run has failed before it.
        failed = [other for other in series if other.event == FAILED]
        clean = [good for good in clean if not any(bad.created > good.created and bad.at <= good.at for bad in failed)]
    since = max((other.first_at or other.at for other in clean), default=0.0)
    for other in series:
        if other.event == run.event and since <= other.at and (other.first_at or other.at) <= run.at:
            yield other


def _unreported_absence(absence: Absence, messages: Sequence[Message]) -> Iterator[str]:
    own = [message for message in messages if message.about.endswith(f":{absence.agent}")]
    # An earlier fault may have begun the problem. Then it goes on without a new message.
    earlier = open_problems([message for message in own if message.at <= absence.lost])
    new = [sent for sent in own if sent.event == PROBLEM and 0 < sent.at - absence.lost <= DELAY + SLACK]
    if not (earlier or new):
        yield f"nobody was told in time that {absence.agent} was away"
    elif not earlier and new[0].since >= absence.begun and (unnamed := {*absence.holds_up} - {*new[0].names}):
        yield f"the message about {absence.agent} does not name {', '.join(sorted(unnamed))}"


def _by_problem(messages: Sequence[Message]) -> dict[str, list[Message]]:
    found = defaultdict(list)
    for message in sorted(messages, key=lambda message: message.at):
        if message.event in (PROBLEM, RESOLVED):
            found[message.about].append(message)
    return found

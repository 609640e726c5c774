"""The rules for stored data, with advice for each, and the findings."""

from dataclasses import dataclass, field, replace

from dts_tools.doctor.verdicts import Verdict

KEPT = 1000
"""How many findings to keep for each rule. Further ones are only counted."""


@dataclass(frozen=True, slots=True)
class Rule:
    """A rule for stored data."""

    name: str
    holds: str
    """The rule, as a sentence without a full stop."""
    advice: str
    """What to do if `--repair` does not help."""
    repair: str = ""
    """What `--repair` does; empty if it can't know what is right."""
    verdict: Verdict = Verdict.BAD
    """The result if the rule is broken."""


INDEXES = Rule(
    "indexes",
    "each task is in tasks:all and in the index of its status, and in no other index",
    "until it is repaired, lists and counts are wrong, and scans miss the task",
    repair="corrects them to match the task's hash",
)
QUEUES = Rule(
    "queues",
    "each PENDING task is parked or in exactly one queue, and other tasks are in none",
    "agents and schedulers put missing PENDING tasks back and skip the others",
    repair="corrects them to match the task's hash",
)
HOLDINGS = Rule(
    "holdings",
    "the list of each agent contains exactly its tasks",
    "a wrong entry uses up room for tasks on that agent",
    repair="corrects them to match the task's hash",
)
CANCELS = Rule(
    "cancels",
    "tasks:cancelling contains exactly the running tasks with a cancel request",
    "a missing task may run on, because the request is not repeated",
    repair="corrects them to match the task's hash",
)
DEADLINES = Rule(
    "deadlines",
    "tasks with a startBy that have not started are in tasks:expiring",
    "a missing task waits after its startBy, until an agent tries to start it",
    repair="adds the missing tasks",
)
LIMITS = Rule(
    "limits",
    "only tasks that are assigned to agents hold slots of limits",
    "a wrong one keeps another task waiting",
    repair="frees the slots, and lets the next tasks start",
)
GHOSTS = Rule(
    "ghosts",
    "indexes and queues contain only existing tasks",
    "somebody deleted a task's hash by hand",
    repair="removes the ids from indexes and queues",
)
EXPIRY = Rule(
    "expiry",
    "no key of a task has a TTL",
    "another program set a TTL; the key is lost when it expires",
    repair="removes the TTL",
)
REQUESTS = Rule(
    "requests",
    "each requestId points to its task, and each task to its requestId",
    "a repeated request would return the wrong task, or create a second one. Look at both with redis-cli, and DEL the "
    "request's key if the request may run again",
    repair="restores missing keys",
)
HASHES = Rule(
    "hashes",
    "each task's hash is readable and consistent",
    "another program wrote to it: look with redis-cli HGETALL (TYPE, GET), and correct its fields "
    "(DEL deletes the task), then run this again",
)
HISTORIES = Rule(
    "histories",
    "each history contains only allowed changes and ends with the task's status",
    "histories are never repaired, because they are evidence: `dts get ID --history` shows what happened",
)
LEFTOVERS = Rule(
    "leftovers",
    "histories and logs belong to existing tasks",
    "a task's hash was deleted, and only this is left of it: look with redis-cli, then UNLINK the key",
)
LEASES = Rule(
    "leases",
    "each assigned task belongs to an agent with a lease",
    "its commands may still run on the agent's machine: start an agent with that id, which stops them and runs the "
    "task again",
)
ENDLESS = Rule(
    "endless leases",
    "each lease has a TTL",
    "check that the agent doesn't run, then DEL the key; until then its tasks are not recovered",
)
HELD = Rule(
    "held messages",
    "messages taken from queue:tasks belong to a running agent",
    "start an agent with that id; no other handles them",
)
KINDS = Rule(
    "kinds",
    "each key has the right Redis type",
    "another program uses this name: move that program to another database, and RENAME the key",
)
OVERDUE = Rule(
    "retries",
    "tasks whose time or retry is due are in queue:pending",
    "the leading scheduler, or the agent of stage 1, does that five times a second: start one, or read its log",
    repair="moves them there",
    verdict=Verdict.WARN,
)
PARKED = Rule(
    "parked tasks",
    "tasks that wait for a slot, a limit or a rate are woken",
    "the leading scheduler, or the agent of stage 1, checks them every five seconds: start one, or read its log",
    verdict=Verdict.WARN,
)
UNPLACED = Rule(
    "unplaceable tasks",
    "each waiting task has an agent that can run it",
    "`dts get ID --explain` says what each agent lacks: correct the task, resume a drained agent, or start another",
    verdict=Verdict.WARN,
)
UNREACHABLE = Rule(
    "unreachable agents",
    "no task waits for an unreachable agent",
    "it may still run there: bring the agent back or, if it has certainly ended, run `dts agent lost ID`",
    verdict=Verdict.WARN,
)
RETENTION = Rule(
    "retention",
    "ended tasks are deleted after their retention",
    "a running agent removes them after its DTS_RETENTION, which may be longer than the one here",
    verdict=Verdict.WARN,
)
AGENTS = Rule(
    "agents",
    "an agent is running",
    "start one for this system; `dts docs agents` says how",
    verdict=Verdict.WARN,
)
LETTERS = Rule(
    "dead letters",
    "no message is unreadable",
    "`dts dlq list` shows them with the reason, `dts dlq replay` sends them again, `dts dlq remove` deletes them",
    verdict=Verdict.WARN,
)
GIVEN_UP = Rule(
    "given up",
    "no task was given up because it lost its agents",
    "`dts get ID --history` shows what happened; `dts retry ID` runs it again; then DEL the key",
    verdict=Verdict.WARN,
)
FOREIGN = Rule(
    "foreign keys",
    "only dts uses this database",
    "another program or another dts uses it too: move that one. "
    "With another DTS_NAMESPACE or database, dts starts with an empty store",
    verdict=Verdict.WARN,
)

RULES = (
    *(INDEXES, QUEUES, HOLDINGS, CANCELS, DEADLINES, LIMITS, GHOSTS, EXPIRY, HASHES, HISTORIES, LEFTOVERS),
    *(REQUESTS, KINDS, LEASES, ENDLESS, HELD, OVERDUE, PARKED, UNPLACED, UNREACHABLE),
    *(AGENTS, RETENTION, LETTERS, GIVEN_UP, FOREIGN),
)
"""All rules, in the order of the report."""


@dataclass(frozen=True, slots=True)
class Finding:
    """A breach of a rule. `subject` is a task's id or a key, `seen` describes the breach."""

    rule: Rule
    subject: str
    seen: str
    done: str = ""
    """How it was repaired."""

    @property
    def place(self) -> tuple[str, str]:
        """Identifies the breach in two checks."""
        return self.rule.name, self.subject


@dataclass(slots=True)
class FindingGroup:
    """The findings for one rule."""

    rule: Rule
    findings: list[Finding] = field(default_factory=list)
    """The first findings."""
    count: int = 0
    repaired: int = 0

    @property
    def verdict(self) -> Verdict:
        return self.rule.verdict if self.count > self.repaired else Verdict.OK


class Findings:
    """All findings of an examination."""

    def __init__(self) -> None:
        self.groups = {rule.name: FindingGroup(rule) for rule in RULES}
        self._known: set[tuple[str, str]] = set()

    def add(self, finding: Finding) -> None:
        """Record a finding, unless it was recorded before."""
        if finding.place in self._known:
            return
        group = self.groups[finding.rule.name]
        if len(group.findings) < KEPT:
            self._known.add(finding.place)
            group.findings.append(finding)
        group.count += 1
        group.repaired += bool(finding.done)

    def repaired(self, finding: Finding, done: str) -> None:
        """Record a finding that was repaired, and how."""
        self.add(replace(finding, done=done))

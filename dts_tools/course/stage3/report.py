"""3.2: only tell."""

from collections.abc import Sequence
from dataclasses import replace

from common.domain.attempt import Attempt, FinishedAttempt
from common.domain.messages import StartedAttempt, StatusUpdate, Update
from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation, format_fields, trimmed
from dts_tools.course.stage1.status import BINARY
from dts_tools.course.stage2.election import READS
from dts_tools.course.stage3.fake_scheduler import FakeScheduler, bus_of
from dts_tools.course.stage3.formats import REPORT
from dts_tools.course.step import SourceRef, Step
from dts_tools.course.tasks import JournaledTask
from dts_tools.lab.clients.kafka_commands import consume

MANY = 8
TOPIC = consume("task-status-update-topic")


def check(trial: CheckRun) -> None:
    """Look at an agent's reports about a success, a failure and several tasks, and at what it writes to Redis."""
    leader = FakeScheduler(trial)
    trial.start()
    trial.expect("listed", leader.registered(), within=15)
    boot, word, complaint = leader.boot(), trial.word(), f"no customer {trial.word()}"
    slow = leader.assign(trial.task("slow", f"sleep 1; echo {word}", held=True), boot)
    trial.expect("began", trial.runs(slow, 1))
    trial.expect("running", reported(trial, slow, "RUNNING"), within=4)
    slow.go_on()
    trial.expect("done", reported(trial, slow, "RUNNING", describe_end("SUCCESS", 0, f"{word}\n")))
    bad = leader.assign(trial.task("bad", f"echo {complaint} >&2; exit 3"), boot, attempt=2)
    trial.expect("failed", reported(trial, bad, "RUNNING", describe_end("FAILED", 3, f"{complaint}\n")))
    trial.expect("reason", _reason(trial, bad), within=0.1)
    trial.expect("sender", _sender(trial, Attempt(bad.id, 2, leader.agent, boot)), within=0.1, task=bad.id)
    tasks = [leader.assign(trial.task(f"t{number}", "echo x"), boot) for number in range(1, MANY + 1)]
    expectations = [reported(trial, task, "RUNNING", describe_end("SUCCESS", 0, "x\n")) for task in tasks]
    trial.expect("each", _all(expectations))
    trial.expect("key", _in_one_partition(trial), within=0.1)
    trial.expect("numbered", _numbered(trial), within=0.1)
    trial.expect("writes", _writes(trial), within=0.1)
    quiet = leader.assign(trial.task("quiet", "exit 4"), boot)
    trial.expect("failed", reported(trial, quiet, "RUNNING", describe_end("FAILED", 4, "")))
    price = leader.assign(trial.task("price", "printf 5€ >&2"), boot)
    trial.expect("done", reported(trial, price, "RUNNING", describe_end("SUCCESS", 0, "5€")))
    trial.expect("log", _log(trial, price, "5€"), within=0)
    trial.expect("binary", reported_success(trial, leader.assign(trial.task("binary", BINARY), boot)))
    trial.expect("huge", reported_success(trial, leader.assign(trial.task("huge", "seq 300000"), boot)))


def describe_end(status: str, code: int, output: str) -> str:
    """Return the end of an attempt in the form that `reported` expects."""
    return f"{status}  {format_fields({'exit_code': str(code), 'output': trimmed(output)})}"


def _describe(update: Update) -> str:
    if isinstance(update, FinishedAttempt):
        return describe_end(update.result.status, update.result.exit_code or 0, update.result.output)
    return "RUNNING" if isinstance(update, StartedAttempt) else "returned"


def reported(trial: CheckRun, task: JournaledTask, *wanted: str) -> Expectation:
    """Expect these reports about a task, in any order."""

    def look() -> tuple[bool, str]:
        received = bus_of(trial).reports()
        bad = next(
            (f"{message.body.decode(errors='replace')}\n{message.mistake}" for message in received if message.mistake),
            "",
        )
        found = [
            _describe(update) for message in received for update in message.updates if update.task.task_id == task.id
        ]
        return sorted(found) == sorted(wanted) and not bad, bad or "\n".join(found)

    command = f"{TOPIC} | grep {task.id}"
    return Expectation("\n".join(wanted), look, command, lambda: REPORT.mistake_in(bus_of(trial).reports()))


def reported_success(trial: CheckRun, task: JournaledTask) -> Expectation:
    """Expect a report that a task has succeeded, with any output."""

    def look() -> tuple[bool, str]:
        found = [update.result.status for update in _updates(trial, task.id) if isinstance(update, FinishedAttempt)]
        return found == ["SUCCESS"], "  ".join(found)

    return replace(reported(trial, task, "SUCCESS"), look=look)


def _all(expectations: Sequence[Expectation]) -> Expectation:
    def look() -> tuple[bool, str]:
        right = sum(expectation.look()[0] for expectation in expectations)
        return right == len(expectations), f"{right} ×"

    return Expectation(f"{len(expectations)} ×", look, TOPIC)


def _updates(trial: CheckRun, task_id: str) -> list[Update]:
    return [
        update for message in bus_of(trial).reports() for update in message.updates if update.task.task_id == task_id
    ]


def _reason(trial: CheckRun, task: JournaledTask) -> Expectation:
    def look() -> tuple[bool, str]:
        found = [
            str(update.result.reason or "")
            for update in _updates(trial, task.id)
            if isinstance(update, FinishedAttempt)
        ]
        return found == ["EXIT_CODE"], "  ".join(found)

    return Expectation("EXIT_CODE", look, f"{TOPIC} | grep {task.id}")


def _log(trial: CheckRun, task: JournaledTask, output: str) -> Expectation:
    """Expect this output as the log in a report that has arrived, with its size."""
    end = next(update for update in _updates(trial, task.id) if isinstance(update, FinishedAttempt))
    wanted = format_fields({"log": output, "output_bytes": str(len(output.encode()))})
    found = format_fields({"log": end.log.text, "output_bytes": str(end.result.output_bytes)})
    return Expectation(wanted, lambda: (found == wanted, found), f"{TOPIC} | grep {task.id}")


def _sender(trial: CheckRun, attempt: Attempt) -> Expectation:
    """Expect that all reports about a task name this attempt. Managers ignore others."""

    def shown(one: Attempt) -> str:
        return format_fields({"attempt": str(one.attempt), "agent": one.agent, "boot": one.boot})

    def look() -> tuple[bool, str]:
        found = {shown(update.task) for update in _updates(trial, attempt.task_id) if isinstance(update.task, Attempt)}
        return found == {shown(attempt)}, "\n".join(sorted(found))

    return Expectation(shown(attempt), look, f"{TOPIC} | grep {attempt.task_id}")


def _in_one_partition(trial: CheckRun) -> Expectation:
    """Expect all messages of the agent in one partition. Kafka keeps the order only there."""

    def look() -> tuple[bool, str]:
        partitions = sorted({message.partition for message in bus_of(trial).reports()})
        return len(partitions) == 1, "  ".join(f"partition {partition}" for partition in partitions)

    return Expectation("1 partition", look, f"{TOPIC} --formatter-property print.partition=true")


def _numbered(trial: CheckRun) -> Expectation:
    def look() -> tuple[bool, str]:
        numbers = [
            StatusUpdate.decode(message.body).number for message in bus_of(trial).reports() if not message.mistake
        ]
        return numbers == list(range(1, len(numbers) + 1)), " ".join(map(str, numbers))

    return Expectation("1 2 3 …", look, TOPIC)


def _writes(trial: CheckRun) -> Expectation:
    """Expect that the agent has changed no task in Redis."""

    def look() -> tuple[bool, str]:
        changed = [
            command
            for command in tuple(trial.cables["agent-1"].seen)
            if command[0].upper() not in READS and any(word.startswith("task:") for word in command)
        ]
        return not changed, " ".join(changed[0])[:120] if changed else ""

    return Expectation("", look)


def show(trial: CheckRun) -> None:
    """Two agents write to the same hash, and the older attempt overwrites the newer one."""
    agents = ("agent-1", "agent-2")
    trial.start_all(*agents)
    first, second = (FakeScheduler(trial, agent) for agent in agents)
    for leader in (first, second):
        trial.await_(leader.registered(), within=15)
    task = trial.task("report", "echo by $TASK_ATTEMPT", held=True)
    first.assign(task, first.boot())
    trial.await_(trial.runs(task, 1))
    second.assign(replace(task, held=False), second.boot(), attempt=2)
    trial.see(trial.fields(task, status="SUCCESS", attempt="2", result="by 2\n"))
    trial.ask("show.ask")
    task.go_on()
    trial.see(trial.fields(task, status="SUCCESS", attempt="2", agent="agent-2", result="by 1\n"))
    trial.tell("show.end")


SOURCE = SourceRef("stage3_kafka/agent/bus.py", "BusReport._send")
STEP = Step("report", check, show, (SOURCE,))

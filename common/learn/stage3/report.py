"""3.2: only tell."""

from collections.abc import Sequence

from common.domain.attempt import Finished
from common.domain.messages import Started, Update
from common.learn.sights import Sight, shown, trimmed
from common.learn.stage2.election import READS
from common.learn.stage3.orders import Leader, bus_of
from common.learn.step import Place, Step
from common.learn.tasks import WitnessTask
from common.learn.trial import Trial

MANY = 8
TOPIC = "kcat -C -t task-status-update-topic"


def check(trial: Trial) -> None:
    """Look at an agent's reports about a success, a failure and several tasks, and at what it writes to Redis."""
    leader = Leader(trial)
    trial.start()
    trial.expect("listed", leader.registered(), within=15)
    boot, word, complaint = leader.boot(), trial.word(), f"no customer {trial.word()}"
    slow = leader.assign(trial.task("slow", f"sleep 1; echo {word}", held=True), boot)
    trial.expect("began", trial.runs(slow, 1))
    trial.expect("running", reported(trial, slow, "RUNNING"), within=1.5)
    slow.go_on()
    trial.expect("done", reported(trial, slow, "RUNNING", _end("SUCCESS", 0, f"{word}\n")))
    bad = leader.assign(trial.task("bad", f"echo {complaint} >&2; exit 3"), boot)
    trial.expect("failed", reported(trial, bad, "RUNNING", _end("FAILED", 3, f"{complaint}\n")))
    tasks = [leader.assign(trial.task(f"t{number}", "echo x"), boot) for number in range(1, MANY + 1)]
    sights = [reported(trial, task, "RUNNING", _end("SUCCESS", 0, "x\n")) for task in tasks]
    trial.expect("each", _all(sights))
    trial.expect("key", _in_order(trial, [slow, bad, *tasks]), within=0.1)
    trial.expect("writes", _writes(trial), within=0.1)


def _end(status: str, code: int, output: str) -> str:
    return f"{status}  {shown({'exit_code': str(code), 'output': trimmed(output)})}"


def _said(update: Update) -> str:
    if isinstance(update, Finished):
        return _end(update.result.status, update.result.exit_code or 0, update.result.output)
    return "RUNNING" if isinstance(update, Started) else "returned"


def reported(trial: Trial, task: WitnessTask, *wanted: str) -> Sight:
    """Expect these reports about a task, in any order."""

    def look() -> tuple[bool, str]:
        received = bus_of(trial).reports()
        bad = next((f"{one.body.decode(errors='replace')}\n{one.mistake}" for one in received if one.mistake), "")
        found = [_said(update) for one in received for update in one.updates if update.task.task_id == task.id]
        return sorted(found) == sorted(wanted) and not bad, bad or "\n".join(found)

    return Sight("\n".join(wanted), look, f"{TOPIC} | grep {task.id}")


def _all(sights: Sequence[Sight]) -> Sight:
    def look() -> tuple[bool, str]:
        right = sum(sight.look()[0] for sight in sights)
        return right == len(sights), f"{right} ×"

    return Sight(f"{len(sights)} ×", look, TOPIC)


def _in_order(trial: Trial, tasks: Sequence[WitnessTask]) -> Sight:
    """Expect all messages about a task in one partition. Kafka keeps the order only there."""

    def look() -> tuple[bool, str]:
        received = bus_of(trial).reports()
        for task in tasks:
            places = [one.partition for one in received if any(it.task.task_id == task.id for it in one.updates)]
            if len(set(places)) > 1:
                return False, "  ".join(f"partition {place}" for place in places)
        return True, ""

    return Sight("1 partition", look, f"{TOPIC} -f '%p %k %s\\n'")


def _writes(trial: Trial) -> Sight:
    """Expect that the agent has changed no task in Redis."""

    def look() -> tuple[bool, str]:
        changed = [
            command
            for command in tuple(trial.cables["agent-1"].seen)
            if command[0].upper() not in READS and any(word.startswith("task:") for word in command)
        ]
        return not changed, " ".join(changed[0])[:120] if changed else ""

    return Sight("", look)


def show(trial: Trial) -> None:
    """Two agents write to the same hash, and the older attempt overwrites the newer one."""
    agents = ("agent-1", "agent-2")
    trial.start_all(*agents)
    first, second = (Leader(trial, agent) for agent in agents)
    for leader in (first, second):
        trial.await_(leader.registered(), within=15)
    task = trial.task("report", "[ $TASK_ATTEMPT -gt 1 ] || sleep 3; echo by $TASK_ATTEMPT")
    first.assign(task, first.boot())
    trial.await_(trial.runs(task, 1))
    second.assign(task, second.boot(), attempt=2)
    trial.see(trial.fields(task, status="SUCCESS", attempt="2", result="by 2\n"))
    trial.ask("show.ask")
    trial.see(trial.fields(task, status="SUCCESS", attempt="2", agent="agent-2", result="by 1\n"))
    trial.tell("show.end")


STEP = Step("report", check, show, (Place("stage3_kafka/agent/bus.py", "BusReport"),))

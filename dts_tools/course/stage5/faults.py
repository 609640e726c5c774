"""The faults of the exam. Each stops or disconnects one part, and then restores it."""

from collections.abc import Callable, Mapping, Sequence

from dts_tools.course.check_run import CheckRun
from dts_tools.course.redis_proxy import Command
from dts_tools.course.servers import SESSION
from dts_tools.course.stage2.election import moves
from dts_tools.course.stage4.providers import FIRST
from dts_tools.course.stage5.end_to_end import ENDED_WITHIN, submitted
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.tasks import JournaledTask
from dts_tools.lab.fair_clock import poll_until

AGENTS, SCHEDULERS, MANAGERS = (
    tuple(f"{role}-{number}" for number in (1, 2)) for role in ("agent", "scheduler", "manager")
)
SERVERS = ("redis", "zookeeper", "kafka")
SERVICE_KILLED = "service killed"
LONG = "[ $TASK_ATTEMPT -gt 1 ] || sleep 2"
"""The task of an agent that fails. It prints nothing, because nobody reads the output."""
AGAIN_WITHIN = 20.0
"""The time limit for its second attempt to begin, in seconds."""
AWAY = 2.0
"""How long a program or server is away, in seconds."""


Fault = Callable[[CheckRun, list[JournaledTask]], None]
"""Causes a fault, and returns when it is over. It may add a task to the watched ones."""


def _busy_agent(trial: CheckRun, tasks: list[JournaledTask]) -> tuple[str, JournaledTask]:
    """Submit a task that lasts until `_go_on`. Returns the agent that runs it, and the task."""
    task = submitted(trial, trial.task("long", LONG, held=True))
    tasks.append(task)
    if not poll_until(task.seen, ENDED_WITHIN):
        raise CheckFailed("works", trial.runs(task, 1))
    trial.expect("works", trial.one_of(task, "agent", AGENTS))
    return str(trial.redis.hget(task.key, "agent")), task


def _go_on(task: JournaledTask) -> None:
    """Let the task end, but not before its second attempt has begun, however long that takes on a busy machine.

    So two attempts overlap if nobody has ended the first.
    """
    poll_until(lambda: len(task.seen()) > 1, AGAIN_WITHIN)
    task.go_on()


def _kill_agent(trial: CheckRun, tasks: list[JournaledTask]) -> None:
    agent, task = _busy_agent(trial, tasks)
    _restart(trial, agent)
    _go_on(task)


def _cut_agent(trial: CheckRun, tasks: list[JournaledTask]) -> None:
    agent, task = _busy_agent(trial, tasks)
    trial.cut(agent)
    trial.wait(SESSION + 4)
    _go_on(task)
    trial.mend(agent)


def _kill_leader(trial: CheckRun, _: list[JournaledTask]) -> None:
    _restart(trial, *_working(trial, SCHEDULERS, moves))


def _kill_manager(trial: CheckRun, _: list[JournaledTask]) -> None:
    _restart(trial, *_working(trial, MANAGERS, bool))


def _kill_service(trial: CheckRun, _: list[JournaledTask]) -> None:
    _restart(trial, FIRST)


def _working(trial: CheckRun, names: Sequence[str], works: Callable[[Command], bool]) -> Sequence[str]:
    """Return one of these programs that sends such commands now. If none does, return all, so that a fault hits."""
    for name in names:
        trial.cables[name].seen.clear()
    found = poll_until(lambda: [name for name in names if any(map(works, tuple(trial.cables[name].seen)))], within=5)
    return found[:1] if found else names


def _restart(trial: CheckRun, *names: str) -> None:
    for name in names:
        trial.kill(name)
    trial.wait(AWAY)
    trial.start_all(*names)


def _server(name: str) -> Fault:
    def fail(trial: CheckRun, _: list[JournaledTask]) -> None:
        cluster = trial.servers.cluster
        assert cluster  # noqa: S101  a check that kills a server has one
        trial.did(f"kill -9 $({name})")
        cluster.fault("kill", name)
        trial.wait(AWAY)
        trial.did(f"# {name} starts again")
        cluster.start(name)

    return fail


FAULTS: Mapping[str, Fault] = {
    "agent killed": _kill_agent,
    "agent cut off": _cut_agent,
    "leader killed": _kill_leader,
    "manager killed": _kill_manager,
    SERVICE_KILLED: _kill_service,
    **{server: _server(server) for server in SERVERS},
}
"""All faults, by name."""

"""5.3: correct metrics."""

import math
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from common.domain.attempt import FinishedAttempt
from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.stage3.fake_scheduler import bus_of
from dts_tools.course.stage4.providers import kill_api, start_api, writer
from dts_tools.course.stage4.requests import get_page
from dts_tools.course.stage5.end_to_end import ENDED_WITHIN, ONE_OF_EACH, ended, start_with_service, submitted
from dts_tools.course.step import ALL, SourceRef, Step
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.tasks import JournaledTask
from dts_tools.lab.fair_clock import poll_until

if TYPE_CHECKING:
    from dts_tools.course.bus import ReceivedMessage

ENDED, WAITING = "ended", "waiting"
TASKS = 5
"""How many tasks are submitted first."""


def check(trial: CheckRun) -> None:
    """Compare the metrics with what happened: without an agent, with one, after restarts and after repeated reports."""
    agent = "agent-1"
    start_with_service(trial, *(name for name in ONE_OF_EACH if name != agent))
    trial.expect("there", _expect_metrics(trial, (ENDED, WAITING), {}), within=2)
    good = [submitted(trial, trial.task(name, "echo done", held=True)) for name in ("pay", "mail", "report", "backup")]
    bad = submitted(trial, trial.task("import", "exit 3", held=True))
    trial.expect("waits", _expect_metrics(trial, (ENDED, WAITING), {ENDED: 0, WAITING: TASKS}))
    kill_api(trial)
    start_api(trial)
    trial.expect("forgot", _expect_metrics(trial, (WAITING,), {WAITING: TASKS}), within=2)
    _push_directly(trial)
    trial.start(agent)
    _look_while_running(trial, [*good, bad])
    trial.expect("works", ended(trial, *good), within=ENDED_WITHIN)
    trial.expect("works", ended(trial, bad, status="FAILED"), within=ENDED_WITHIN)
    trial.expect("counted", _expect_metrics(trial, (ENDED, WAITING), {ENDED: TASKS, WAITING: 0}), within=2)
    _look_without_redis(trial)
    kill_api(trial)
    trial.kill("manager-1")
    start_with_service(trial, "api-1", "manager-1")
    trial.expect("fell", _expect_metrics(trial, (ENDED,), {ENDED: TASKS}), within=2)
    trial.did("# all reports of the agent arrive again")
    for report in _all_reports(trial):
        bus_of(trial).report(report.body)
    after = submitted(trial, trial.task("after", "echo done"))
    trial.expect("works", ended(trial, after), within=ENDED_WITHIN)
    trial.expect("twice", _expect_metrics(trial, (ENDED,), {ENDED: TASKS + 1}), within=2)
    _kill_after_storing(trial)
    trial.expect("between", _expect_metrics(trial, (ENDED,), {ENDED: TASKS + 3}))


def _push_directly(trial: CheckRun) -> None:
    """Push a task that the API has never seen, expect it in `waiting`, and remove it."""
    trial.push(trial.task("direct", "echo done"))
    trial.expect("pushed", _expect_metrics(trial, (WAITING,), {WAITING: TASKS + 1}), within=2)
    trial.did("redis-cli LPOP queue:tasks")
    trial.redis.lpop("queue:tasks")


def _look_while_running(trial: CheckRun, tasks: Sequence[JournaledTask]) -> None:
    """Expect that `ended` is 0 while the first of these held tasks runs. Then let all of them continue."""

    def running() -> bool:
        return any(trial.redis.hget(task.key, "status") == "RUNNING" for task in tasks)

    poll_until(lambda: trial.gave_up() or running(), ENDED_WITHIN)
    if running():
        trial.expect("running", _expect_metrics(trial, (ENDED,), {ENDED: 0}), within=2)
    for task in tasks:
        task.go_on()


def _look_without_redis(trial: CheckRun) -> None:
    """Raise CheckFailed if `ended` is wrong while Redis is away. An error, or no such line, is right."""
    cable = trial.cables[writer(trial)]
    trial.did("# Redis is stopped")
    cable.take_away()
    reply = get_page(trial, "/metrics")
    count = _read(reply.text).get(ENDED, TASKS)
    # Prometheus reads NaN as an unknown value.
    if reply.status == 200 and count != TASKS and not math.isnan(count):
        raise CheckFailed("invented", reply.is_one_of([503]), str(reply))
    cable.bring_back()
    trial.did("# Redis is back")


def _kill_after_storing(trial: CheckRun) -> None:
    """Run two tasks. Kill the manager right after the command that stores the end of the first, and start it again."""
    task = trial.task("invoice", "echo done")
    cable = trial.cables["manager-1"]
    cable.delays = lambda _: trial.redis.hget(task.key, "status") == "SUCCESS"
    trial.expect("works", ended(trial, submitted(trial, task)), within=ENDED_WITHIN)
    trial.kill("manager-1")
    cable.delays = None
    trial.start("manager-1")
    # When this task has ended, the manager has also read the uncommitted report again.
    last = submitted(trial, trial.task("last", "echo done"))
    trial.expect("works", ended(trial, last), within=ENDED_WITHIN)


def _all_reports(trial: CheckRun) -> Sequence[ReceivedMessage]:
    """Return all reports of the agent, when they include the ends of five tasks. Raises CheckFailed."""

    def found() -> Sequence[ReceivedMessage]:
        reports = bus_of(trial).reports()
        ends = [update for report in reports for update in report.updates if isinstance(update, FinishedAttempt)]
        return tuple(reports) if len(ends) >= TASKS else ()

    reports = poll_until(found, within=10)
    if not reports:
        raise CheckFailed("unreported")
    return reports


def _expect_metrics(trial: CheckRun, names: tuple[str, ...], wanted: dict[str, int]) -> Expectation:
    """Expect numbers with these names in /metrics, and the values in `wanted`."""

    def look() -> tuple[bool, str]:
        reply = get_page(trial, "/metrics")
        found = _read(reply.text) if reply.status == 200 else {}
        seen = "\n".join(f"{name} {found[name]:g}" for name in names if name in found)
        return set(names) <= found.keys() and found.items() >= wanted.items(), seen or str(reply)

    expected = "\n".join(f"{name} {wanted.get(name, '…')}" for name in names)
    return Expectation(expected, look, f"curl 127.0.0.1:{trial.programs['api-1'].port}/metrics")


def _read(text: str) -> dict[str, float]:
    """Return the numbers in a text in the format of Prometheus, without labels."""
    found = {}
    for line in text.splitlines():
        with suppress(ValueError):
            name, value = line.split()
            found[name] = float(value)
    return found


def show(trial: CheckRun) -> None:
    """A counter falls when its program restarts."""
    start_with_service(trial, *ONE_OF_EACH)
    tasks = [submitted(trial, trial.task(name, "echo done")) for name in ("pay", "mail", "report")]
    trial.await_(ended(trial, *tasks), within=ENDED_WITHIN)
    trial.see(_logged(trial, len(tasks)))
    trial.ask("show.ask")
    trial.kill("manager-1")
    trial.start("manager-1")
    after = submitted(trial, trial.task("after", "echo done"))
    trial.await_(ended(trial, after), within=ENDED_WITHIN)
    trial.see(_logged(trial, 1))
    trial.tell("show.end")


def _logged(trial: CheckRun, count: int) -> Expectation:
    """Expect that the last line of the manager's log has this count."""

    def look() -> tuple[bool, str]:
        last = "".join(trial.programs["manager-1"].printed()[-1:])
        return f'"{ENDED}": {count}}}' in last, last

    return Expectation(str(count), look, f"tail -1 {trial.programs['manager-1'].log}")


SOURCE = SourceRef("stage5_ops/system/metrics/manager.py", "SystemCollector.step")
STEP = Step("figures", check, show, (SOURCE,), ALL)

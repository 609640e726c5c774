"""2.6: an agent sleeps, and wakes."""

from dts_tools.course.check_run import CheckRun
from dts_tools.course.redis_proxy import LOOKS, Command
from dts_tools.course.stage2.agents import SURVIVOR, TARGET, await_absence, start_agents
from dts_tools.course.stage2.dies import agent_of, lists_with
from dts_tools.course.stage2.election import READS
from dts_tools.course.step import BOTH, SourceRef, Step
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.tasks import END, JournaledTask
from dts_tools.lab.fair_clock import poll_until


def check(trial: CheckRun) -> None:
    """Freeze an agent that is just storing the end of a task. Continue it after the next attempt, then during it."""
    task, sleeper = _second_ended(trial)
    _wake(trial, sleeper)
    trial.expect("back", trial.live(TARGET, SURVIVOR), within=15, sleeper=sleeper)
    # When it has run a new task, it has also handled the end of the old one.
    after = trial.give(sleeper, trial.task("next", "echo next"))
    trial.expect("next", trial.fields(after, status="SUCCESS"))
    trial.expect("kept", trial.fields(task, status="SUCCESS", result="by 2\n"), within=0.1, sleeper=sleeper)
    _wakes_early(trial)


def _wakes_early(trial: CheckRun) -> None:
    """Continue the frozen agent while the second attempt runs. The status alone can't distinguish the attempts then."""
    task, sleeper = _frozen_at_the_end(trial, "import")
    trial.expect("again", trial.runs(task, 2), sleeper=sleeper)
    # The scheduler would take this task back before the agent wakes.
    trial.kill("scheduler-1")
    waiting = trial.give(sleeper, trial.task("mail", "echo sent"))
    _wake(trial, sleeper)
    trial.expect("back", trial.live(TARGET, SURVIVOR), within=15, sleeper=sleeper)
    trial.wait_for(trial.fields(trial.give(sleeper, trial.task("next", "echo next")), status="SUCCESS"), 8)
    trial.expect("early", trial.fields(task, status="RUNNING"), within=0.1, sleeper=sleeper)
    if not poll_until(lambda: lists_with(trial, waiting) or waiting.seen(), within=1):
        raise CheckFailed("removed", sleeper=sleeper, task=waiting.id)
    task.go_on()
    trial.expect("ended", trial.fields(task, status="SUCCESS", result="by 2\n"))


def _second_ended(trial: CheckRun) -> tuple[JournaledTask, str]:
    """Return a task whose second attempt has ended, and the agent that was frozen at the end of the first."""
    start_agents(trial, "scheduler-1")
    task, sleeper = _frozen_at_the_end(trial, "report")
    task.go_on()
    trial.expect("again", trial.fields(task, status="SUCCESS", result="by 2\n"), sleeper=sleeper)
    return task, sleeper


def _frozen_at_the_end(trial: CheckRun, name: str) -> tuple[JournaledTask, str]:
    """Return a task and its agent, which was frozen at the end of the first attempt. The next attempt is held."""
    task = trial.give(TARGET, trial.task(name, "echo by $TASK_ATTEMPT", held=True))
    trial.expect("began", trial.runs(task, 1), within=15)
    sleeper = agent_of(trial, task)
    held: list[Command] = []

    def stores_the_end(command: Command) -> bool:
        found = command[0].upper() not in READS | LOOKS and any(task.id in word for word in command)
        if found and task.seen(END) and not held:
            held.append(command)
        return command in held

    # It may have compared the attempts already, so only Redis can refuse the command.
    trial.cables[sleeper].holds = stores_the_end
    task.go_on()
    poll_until(lambda: held, within=5)
    task.hold()
    trial.freeze(sleeper)
    await_absence(trial, sleeper)
    return task, sleeper


def _wake(trial: CheckRun, sleeper: str) -> None:
    """Let Redis execute the command that was held back, and continue the agent."""
    trial.cables[sleeper].release()
    trial.thaw(sleeper)


def show(trial: CheckRun) -> None:
    """The first attempt overwrites the result of the second."""
    task, sleeper = _second_ended(trial)
    trial.see(trial.fields(task, status="SUCCESS", result="by 2\n"))
    trial.ask("show.ask")
    _wake(trial, sleeper)
    trial.see(trial.fields(task, status="SUCCESS", result="by 1\n"))
    trial.tell("show.end")


SOURCE = SourceRef("common/store/scripts/report.lua", "refusal_reason")
STEP = Step("asleep", check, show, (SOURCE,), BOTH)

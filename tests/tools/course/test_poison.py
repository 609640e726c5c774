"""No message ends our last solution of a stage. It would come again after each restart."""

from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from dts_tools.course.check_run import CheckRun
from dts_tools.course.course import lesson, solutions_of, write_programs
from dts_tools.course.servers import CALM, Servers
from dts_tools.course.stage1.nonsense import HUGE, MESSAGES, ODD
from tests.tools.course.conftest import Done
from tests.tools.course.parallel import played

POISON = (
    *MESSAGES,
    *ODD,
    *HUGE.values(),
    b'{"taskId":"latin-\xe9","content":"echo \xe9"}',
    b'{"taskId":"binary","content":"head -c 200 /bin/ls"}',
    b'{"taskId":"chatty","content":"head -c 2000000 /dev/zero"}',
    b'{"taskId":"nan","content":"true","timeout":NaN}',
    b'{"taskId":"digits","content":"true","timeout":1%0400d}' % 0,
)


@dataclass(frozen=True, slots=True)
class Poisoning:
    """Pushes all of POISON to our solution of a step, then a valid task."""

    number: str
    roles: tuple[str, ...]

    @property
    def server_kinds(self) -> Sequence[str]:
        return lesson(self.number).servers

    def run(self, servers: Servers, folder: Path) -> list[str]:
        """Return the problems: the last lines of programs that have ended, and whether the valid task is stuck."""
        one = lesson(self.number)
        solutions = solutions_of(one.stage, one.number)
        commands = write_programs({role: solutions[role].read_text() for role in self.roles}, folder)
        servers.empty()
        with closing(CheckRun(servers, commands, folder, session=CALM)) as trial:
            trial.start_all(*(f"{role}-1" for role in self.roles))
            for raw in POISON:
                trial.redis.lpush("queue:tasks", raw)
            good = trial.push(trial.task("good", "echo still here"))
            ran, _ = trial.wait_for(trial.fields(good, status="SUCCESS"), within=60)
            problems = [line for program in trial.gave_up() for line in program.printed()[-3:]]
            return problems if ran else [*problems, "the valid task did not run"]


WITH_KAFKA = ("agent", "scheduler", "manager")
JOBS = (
    Poisoning("1.7", ("agent",)),
    Poisoning("2.7", ("agent", "scheduler")),
    Poisoning("3.6", WITH_KAFKA),
    Poisoning("5.4", WITH_KAFKA),
)


@pytest.mark.parametrize("job", played(JOBS))
def test_a_valid_task_runs_behind_all_kinds_of_poison(done: Done, job: Poisoning) -> None:
    assert done(job) == []

"""Witnesses: `wait` tasks that run and print on a joined agent for the whole of a fault."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from common.domain.status import Status
from common.store.tasks import TaskStore
from tests.support.journal import Journal

HOLDS = "a `wait` task whose agent was only cut off ran once, and has all its output"


@dataclass(frozen=True, slots=True)
class Witness:
    """A task that prints numbered lines, also to the file `copy`, until it is dismissed."""

    copy: Path
    fault: str
    survives: bool
    """Whether the fault leaves the agent's processes alone, so that the first attempt must succeed."""
    task_id: str = ""

    def command(self, journal: Journal) -> str:
        line = f'n=$((n + 1)); echo "line $n"; echo "line $n" >> {self.copy}'
        return journal.task(0, f"n=0; : > {self.copy}; until [ -e {self.copy}.end ]; do {line}; sleep 0.1; done")

    def dismiss(self) -> None:
        Path(f"{self.copy}.end").touch()


def check_witnesses(witnesses: Sequence[Witness], store: TaskStore, journal: Journal) -> Iterator[str]:
    """Yield what is wrong. That their attempts never overlap is checked with all other tasks."""
    lines = journal.by_task()
    for one in witnesses:
        task, about = store.get(one.task_id), f"wait {one.task_id} ({one.fault})"
        starts = sum(line.what == "start" for line in lines.get(one.task_id, ()))
        if task is None or task.status is not Status.SUCCESS:
            yield f"{about}: it is {task.status if task else 'missing'}"
        elif one.survives and starts != 1:
            yield f"{about}: it ran {starts} times"
        elif (stored := store.read_log(one.task_id, task.attempt).text) != (printed := one.copy.read_text()):
            yield f"{about}: its log has {len(stored)} characters that differ from the {len(printed)} it printed"

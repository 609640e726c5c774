"""Generated workflows fail, roll back and are retried. Only the ledger of their commands is judged."""

from graphlib import TopologicalSorter
from random import Random
from typing import Any

import pytest

from common.features.workflows.rollbacks import with_earlier, with_later
from dts_client.undo_order import OrderedStep, undo_order
from tests.stage5.automation.jobs.flows.ledger import EACH, Ledger, Steps, clean_up, rollback

pytestmark = pytest.mark.long

PLACES: list[dict[str, Any]] = [{}, {}, {}, EACH, {"shards": 2}, {"forEach": [1, 2]}]


class Story:
    """A workflow of work `wN`, of which some has a rollback `rN` or a clean-up `cN`."""

    def __init__(self, random: Random) -> None:
        self.steps: Steps = {}
        self.before: dict[str, set[str]] = {}
        """The work that each work comes after."""
        self.undone_by: dict[str, str] = {}
        self.to_undo = set[str]()
        """The work that has begun since it was last undone."""
        self.in_place = set[str]()
        self.done = set[str]()
        """Like `in_place`, but work stays done after its clean-up."""
        for number in range(random.randint(2, 7)):
            name = f"w{number}"
            needs = [other for other in self.before if random.random() < 0.4]
            self.before[name] = {earlier for need in needs for earlier in (need, *self.before[need])}
            self.steps[name] = random.choice(PLACES) | ({"needs": needs} if needs else {})
            if kind := random.choice(["", "r", "r", "c"]):
                self.undone_by[name] = f"{kind}{number}"
                self.steps[f"{kind}{number}"] = (rollback if kind == "r" else clean_up)(name, **random.choice(PLACES))
        self.steps = dict(random.sample(list(self.steps.items()), len(self.steps)))

    def judge(self, lines: list[str], broken: set[str]) -> None:
        """Check the commands from a start or a retry to the run's end."""
        for at, name in enumerate(lines):
            work = f"w{name[1:]}"
            if name == work:
                assert self.before[work] <= self.in_place, f"{name} runs without the work before it"
                assert not any(line[0] == "r" for line in lines[:at]), f"{name} runs after a rollback"
                self.to_undo.add(work)
                self.in_place |= {work} - broken
                self.done |= {work} - broken
                continue
            assert work in self.to_undo or lines[:at].count(name) == 1, f"{name} has nothing to undo"
            later = [other for other in self.before if work in self.before[other]]
            assert not {*later, *map(self.undone_by.get, later)} & {*lines[at:]}, f"{name} runs too early"
            self.in_place.discard(work)
            if name[0] == "r":
                assert broken & {*lines[:at]}, f"{name} runs without a failure"
                assert not self._is_stopped(work, lines, broken), f"{name} runs after a failed rollback"
                self.done.discard(work)
            if name not in broken:
                self.to_undo.discard(work)
        has_failed = any(line[0] == "w" for line in broken.intersection(lines))
        for work in self.to_undo & self.undone_by.keys():
            name = self.undone_by[work]
            is_due = name[0] == "c" or (has_failed and not self._is_stopped(work, lines, broken))
            assert name in lines or not is_due, f"{name} did not run"

    def _is_stopped(self, work: str, lines: list[str], broken: set[str]) -> bool:
        return any(name[0] == "r" and work in self.before[f"w{name[1:]}"] for name in broken.intersection(lines))


@pytest.mark.parametrize("seed", range(16))
def test_a_failed_run_undoes_its_work_and_a_green_one_has_done_it(ledger: Ledger, seed: int) -> None:
    random = Random(seed)
    story = Story(random)
    ledger.start(story.steps)
    for chance in (0.3, 0.15, 0):
        broken = {name for name in sorted(story.steps) if name[0] != "c" and random.random() < chance}
        story.judge(ledger.play(*broken, random=random).split(), broken)
        if ledger.status == "SUCCESS":
            break
        ledger.retry()
    assert (ledger.status, story.done) == ("SUCCESS", set(story.before))


def test_the_order_of_any_steps_has_no_cycle_and_lets_no_rollback_miss_the_work() -> None:
    for seed in range(500):
        random = Random(seed)
        steps: dict[str, OrderedStep] = {}
        for number in range(random.randint(2, 14)):
            when = random.choice(("success", "success", "failure", "always")) if steps else "success"
            needs = random.sample(list(steps), random.randint(0, min(2, len(steps))))
            undoes = random.sample(list(steps), random.randint(0, min(2, len(steps)))) if when != "success" else []
            steps[f"s{number}"] = OrderedStep([*needs, *undoes], when, undoes, bool({*needs} & {*undoes}))
        order = undo_order(steps)
        graph = order | {name: [*step.needs, *order.get(name, ())] for name, step in steps.items()}
        TopologicalSorter(graph).prepare()
        rollbacks = [name for name, step in steps.items() if step.when == "failure" and step.undoes]
        rollbacks = [name for name in rollbacks if not steps[name].lists_needs]
        after_rollbacks = with_later({name: step.needs for name, step in steps.items()}, rollbacks)
        work = {name for name, step in steps.items() if step.when == "success"} - after_rollbacks
        assert all(work <= with_earlier(graph, [name]) for name in rollbacks), seed

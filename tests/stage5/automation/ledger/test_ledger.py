"""People do everything to jobs whose days count, and a ledger of what the commands have really done is the judge.

LEDGER_SEEDS=2000 plays more seeds, and LEDGER_SEEDS=77:78 only one. UPGRADE_SEEDS does the same across an upgrade,
and PIPELINE_SEEDS for inputs, months and plans.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

import pytest
from redis import Redis

from tests.stage5.automation.ledger.ledger import Fault
from tests.stage5.automation.ledger.pipeline import Pipeline
from tests.stage5.automation.ledger.releases import OldRelease, new_system, old_release
from tests.stage5.automation.ledger.story import Story
from tests.stage5.automation.ledger.upgrade import UpgradeStory
from tests.support.servers import USUAL, SharedDatabase

pytestmark = pytest.mark.long


def seeds(variable: str, count: int, *rare: int) -> list[int]:
    """By default, return the `rare` seeds that have found a fault, and the first ones."""
    if chosen := os.environ.get(variable):
        return list(range(*map(int, chosen.split(":"))))
    return [*range(count), *rare]


@pytest.fixture(scope="module")
def old(
    shared_servers: Callable[[str], SharedDatabase], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[OldRelease]:
    """It uses the same database as the fixture `redis`."""
    with old_release(shared_servers(USUAL).url, tmp_path_factory.mktemp("release")) as release:
        yield release


@contextmanager
def printed(story: Story | Pipeline) -> Iterator[None]:
    try:
        yield
    finally:
        print(*story.log, sep="\n")  # noqa: T201 - pytest shows it if the seed fails


@pytest.mark.parametrize("seed", seeds("LEDGER_SEEDS", 12, 25, 65, 317, 320, 1224))
def test_no_day_is_done_twice_lost_or_wrongly_green(redis: Redis, seed: int) -> None:
    story = Story(seed, partial(new_system, redis))
    with printed(story):
        story.play()
        story.finish()
        # The checks of the whole store would add much to the time of 2,000 seeds.
        if seed % 5 == 0:
            story.system.check_store()


@pytest.mark.parametrize("seed", seeds("PIPELINE_SEEDS", 2))
def test_a_pipeline_makes_each_period_once_from_its_newest_inputs(redis: Redis, seed: int) -> None:
    pipeline = Pipeline(redis, seed)
    with printed(pipeline):
        pipeline.play()
        pipeline.finish()


@pytest.mark.parametrize("seed", seeds("UPGRADE_SEEDS", 4, 10, 192, 213, 289, 405, 420))
def test_after_an_upgrade_done_days_are_refused_and_open_days_are_paid_once(
    redis: Redis, old: OldRelease, seed: int
) -> None:
    story = UpgradeStory(seed, old.system)
    with printed(story):
        story.play_across_upgrade(redis)


@pytest.mark.usefixtures("redis")
@pytest.mark.parametrize(("seed", "fault"), [(2, "twice"), (8, "lost")])
def test_the_ledger_finds_the_faults_of_the_old_release(old: OldRelease, seed: int, fault: str) -> None:
    story = Story(seed, old.system)
    story.is_old = True
    with printed(story), pytest.raises(Fault, match=fault):
        story.play()

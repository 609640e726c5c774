"""Generated jobs and random events, against models. RUN_SEEDS=2000 plays more seeds, and RUN_SEEDS=77:78 only one."""

import os
from random import Random

import pytest
from redis import Redis

from tests.stage5.automation.jobs.random_runs.cluster import Cluster
from tests.stage5.automation.jobs.random_runs.release_story import (
    DeclaredReleaseStory,
    NeglectedReleaseStory,
    ReleaseStory,
)
from tests.stage5.automation.jobs.random_runs.schedule_story import ScheduleStory
from tests.support.store_invariants import assert_consistent

STORIES = (ScheduleStory, ReleaseStory, DeclaredReleaseStory, NeglectedReleaseStory)
SEEDS = range(*map(int, os.environ.get("RUN_SEEDS", "40").split(":")))


@pytest.mark.long
@pytest.mark.parametrize("seed", SEEDS)
def test_machines_and_receivers_get_what_the_model_says(redis: Redis, seed: int) -> None:
    cluster = Cluster(redis)
    story = STORIES[seed % len(STORIES)](cluster, Random(seed))
    try:
        story.play()
        assert not (violations := cluster.violations()), violations[0]
        assert_consistent(redis, cluster.keys)
    finally:
        print(*story.lines, sep="\n")  # noqa: T201 - pytest shows it if the seed fails

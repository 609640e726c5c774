"""Checks a run in which the clock of the store was wrong."""

import json
from collections import Counter
from collections.abc import Iterator

from common.domain.schedules.timing import parse_time
from simulation.cluster import Cluster
from simulation.plan import GOES_ON_WITHIN
from simulation.threads import WALL


def check_wrong_clock(cluster: Cluster) -> Iterator[str]:
    """Find times of the schedule that ran twice, runs that were deleted, and a schedule that did not go on."""
    store, keys = cluster.servers["redis"], cluster.keys
    history = [json.loads(text) for text in store.call("LRANGE", keys.schedule_history("every"), 0, -1)]
    fired = [entry for entry in history if entry.get("outcome") == "fired"]
    for run, count in Counter(entry["taskId"] for entry in fired).items():
        if count > 1:
            yield f"clock {run}: it was started {count} times"
        if not store.call("EXISTS", keys.task(run)):
            yield f"clock {run}: it was deleted"
    end = WALL + store.skew + cluster.plan.healed
    if not any(end - GOES_ON_WITHIN / 2 < parse_time(entry["time"]) <= end for entry in fired):
        yield f"clock: the schedule has not gone on within {GOES_ON_WITHIN:.0f} s"

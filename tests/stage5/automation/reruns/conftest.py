from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from tests.stage5.automation.jobs.flows.nesting import RETURNS, Nesting
from tests.support.store_invariants import assert_consistent

ETL: dict[str, dict[str, Any]] = {
    "extract": RETURNS,
    "convert": {"params": {"rows": {"task": "extract"}}},
    "load": {"needs": ["convert"]},
}


class Pipelines(Nesting):
    def play(self, run: str, *failing: str) -> list[str]:
        """Run the ready tasks of a run until none is left, and return their names. Each returns 7."""
        names: list[str] = []
        while True:
            self.settle()
            ready = sorted(task_id for task_id in self.backend.ready() if task_id.startswith(f"{run}."))
            if not ready:
                return names
            names.append(ready[0].removeprefix(f"{run}."))
            self.finish(ready[0], 7, ok=names[-1] not in failing)

    def ended(self, tasks: dict[str, dict[str, Any]], *failing: str, **fields: Any) -> str:
        """Store the job `etl`, and return an ended run of it."""
        self.flow("etl", tasks, **fields)
        run = self.start("etl")
        self.play(run, *failing)
        return run

    def again(self, run: str, *steps: str, who: str = "ann", **body: Any) -> str:
        return self.post(who, f"workflows/{run}/reruns", steps=steps, **body)

    def why_not(self, run: str, *steps: str, **body: Any) -> str:
        return self.refused("ann", "POST", f"workflows/{run}/reruns", steps=steps, **body)

    def plan(self, run: str, *steps: str) -> Any:
        return self.do("ann", "POST", f"workflows/{run}/reruns/plan", steps=steps)


@pytest.fixture
def office(redis: Redis, tmp_path: Path) -> Iterator[Pipelines]:
    found = Pipelines(redis, tmp_path)
    yield found
    found.api.close()
    assert_consistent(redis, found.backend.keys)
    report = check_all_histories((redis, found.backend.keys), CheckSettings(0), RecordPaths())
    assert [f"{one.invariant.name} {one.seen}" for outcome in report.outcomes for one in outcome.violations] == []

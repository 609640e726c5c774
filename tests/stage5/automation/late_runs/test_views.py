"""The API and the console show late runs, and to a runner only those of its jobs."""

import pytest

from dts_tools.lab.until import until
from stage5_ops.automation.late_runs.services import LateScan
from tests.stage5.system.runners.conftest import world
from tests.stage5.system.runners.world import MARK, PRIVATE, Visitor, World

pytestmark = pytest.mark.long

__all__ = ["world"]


def test_each_role_sees_its_late_runs(world: World) -> None:
    for name in ("report-late", "zebra-late"):
        world.put(name, task=PRIVATE, lateAfter=0.001)
    own, foreign = world.start("report-late"), world.start("zebra-late")
    viewer, runner, colleague = (Visitor(world, name) for name in ("viewer", "runner", "colleague"))
    scan = LateScan(world.store, "manager-1")
    until(lambda: scan.step() and viewer.call("/api/v1/late-runs").json["open"] == 2)

    assert [one["id"] for one in viewer.call("/api/v1/late-runs?job=zebra*").json["runs"]] == [foreign]
    assert viewer.call("/api/v1/late-runs?job=a%20b").status == 400
    seen = runner.call("/api/v1/late-runs?ended=true").json
    assert ([one["id"] for one in seen["runs"]], seen["open"]) == ([own], 1)
    assert runner.call("/api/v1/late-runs?job=zebra*").json == {"runs": [], "open": 0}
    assert runner.call(f"/api/v1/tasks/{own}").json["late"] is True

    world.service.find_problems(world.store)
    until(lambda: any("zebra-late" in found["jobs"] for found in viewer.call("/api/v1/problems").json["problems"]))
    for path, text in (("/late", own), ("/jobs/report-late", ">late</span>"), (f"/tasks/{own}", "run is late")):
        page = runner.page(path).text
        assert "Late runs: 1." in page
        assert text in page
        assert MARK not in page
    assert "Late runs:" not in colleague.page("/jobs").text

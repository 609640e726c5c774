"""The start page, when the runs of the last 24 hours have left Redis."""

from operator import itemgetter

import pytest

from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.runs.day import DayReader
from tests.stage5.history.archive.reading.history import History
from tests.support.archives import SQLITE_ONLY

pytestmark = pytest.mark.long


@SQLITE_ONLY
def test_archived_failures_are_still_listed(history: History, archive: Archive) -> None:
    store = history.use(archive)

    def failures(patterns: list[str] | None) -> list[object]:
        day = DayReader(store, patterns).read(1)
        failing = [job["jobId"] for job in history.jobs.jobs(50, failing=True, patterns=patterns)["jobs"]]
        assert "report" in failing
        assert "report-all" in [failure["owner"] for failure in day["failures"]]
        return [failing, day["failedRuns"], *sorted(day["failures"], key=itemgetter("taskId"))]

    of_admin, of_runner = failures(None), failures(["report*"])
    history.moves.drop_stubs()
    assert DayReader(store, None).read(1)["archived"]
    assert failures(None) == of_admin
    assert failures(["report*"]) == of_runner

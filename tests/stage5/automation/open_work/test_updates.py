"""Several threads of a task-manager need the same updates at the same time."""

from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

import pytest

from stage5_ops.automation.open_work.updates import Updates
from tests.stage5.automation.open_work.nights import DAY, Nights

pytestmark = pytest.mark.long


def test_each_new_job_is_updated_by_only_one_reader(nights: Nights) -> None:
    job_ids = [f"report-{number:02}" for number in range(20)]
    for job_id in job_ids:
        nights.nightly(job_id, params=DAY, schedule={"cron": "0 2 29 2 *"})
    updates = Updates(nights.store)

    with patch.object(updates, "update", wraps=updates.update) as update, ThreadPoolExecutor() as threads:
        list(threads.map(updates.catch_up, [None] * 4))

    assert sorted(call.args[0] for call in update.call_args_list) == job_ids

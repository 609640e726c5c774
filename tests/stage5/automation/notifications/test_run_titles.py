"""A message names the run of a job by its number."""

import pytest
from redis import Redis

from common.domain.result import exit_result
from stage5_ops.automation.notifications.delivery.lines import message_lines
from tests.stage5.automation.approvals.conftest import steps
from tests.stage5.automation.notifications.test_warnings import OPS, Company

pytestmark = pytest.mark.long


@pytest.mark.parametrize("whole", [True, False], ids=["workflow", "step"])
def test_the_request_and_the_failure_have_its_title(redis: Redis, whole: bool) -> None:
    company, title = Company(redis), "release #1" if whole else "release #1 / ship"
    if whole:
        company.put("release", workflow=steps(ship={}) | {"notify": OPS}, approval={})
    else:
        company.put("release", workflow=steps(ship={"notify": OPS, "approval": {}}))
    run = company.start("release")
    company.sent()
    assert message_lines(company.body)[0] == f"dts: run {title} waits for approval"
    company.approve(run)
    company.work(exit_result(1))
    company.sent()
    assert message_lines(company.body)[0] == f"dts: run {title} failed"

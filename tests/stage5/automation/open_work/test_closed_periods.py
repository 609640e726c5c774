"""`dts job close --day` for jobs that work on hours or months."""

import pytest

from common.domain.errors import AlreadyDone
from dts_tools.output.exit_codes import ExitCode
from tests.client.backend import ApiBackend
from tests.stage5.automation.jobs.cli.conftest import _api, backend, client, dts
from tests.stage5.automation.open_work.nights import Nights
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long

__all__ = ["_api", "backend", "client", "dts"]


@pytest.fixture
def nights(backend: ApiBackend) -> Nights:
    found = Nights(backend.redis)
    hourly = {"cron": "0 * * * *", "timezone": "Asia/Shanghai"}
    found.nightly("load", params={"hour": {"type": "hour", "default": "last-hour"}}, schedule=hourly)
    found.nightly("bill", params={"month": {"type": "month", "default": "last-month"}}, schedule={"cron": "0 2 1 * *"})
    return found


def close(dts: Dts, job_id: str, period: str) -> int:
    return dts("job", "close", job_id, "--day", period, "--note", "not needed").exit_code


def test_a_future_month_is_closed(dts: Dts, nights: Nights) -> None:
    assert close(dts, "bill", "2150-03") == ExitCode.OK
    with pytest.raises(AlreadyDone):
        nights.run("bill", month="2150-03")
    assert nights.run("bill", month="2150-04")
    assert close(dts, "load", "2150-03") == ExitCode.USAGE


def test_a_future_hour_is_closed_alone(dts: Dts, nights: Nights) -> None:
    assert close(dts, "load", "2150-03-02T01:00+08:00") == ExitCode.OK
    with pytest.raises(AlreadyDone):
        nights.run("load", hour="2150-03-01T17:00Z")
    assert nights.run("load", hour="2150-03-01T18:00Z")


def test_a_day_closes_its_failed_hours_in_the_zone_of_the_job(dts: Dts, nights: Nights) -> None:
    for hour in (16, 17):
        nights.finish(nights.fire("load", "2026-06-01", hour=hour), ok=False)
    assert close(dts, "load", "2026-06-01") == ExitCode.OK
    assert nights.owed() == ["load 2026-06-01T16:00Z"]
    assert close(dts, "load", "2026-06-01T16:00Z") == ExitCode.OK
    assert nights.owed() == []

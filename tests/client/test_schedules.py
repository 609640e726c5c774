"""Schedules with the light client."""

from importlib.resources import files
from zoneinfo import ZoneInfo

import pytest

from dts_client import Client, MistakeWarning, Refused
from tests.client.backend import ApiBackend


def test_schedules_can_be_created_paused_and_run(backend: ApiBackend) -> None:
    with Client(backend.url) as dts:
        nightly = dts.apply_schedule("nightly", cron="30 2 * * *", task={"content": "backup"})
        assert nightly["words"] == "At 02:30 every day"
        assert dts.schedule("nightly") == dts.apply_schedule("nightly", cron="30 2 * * *", task={"content": "backup"})
        assert [one["scheduleId"] for one in dts.schedules()] == ["nightly"]
        assert dts.pause_schedule("nightly", "2099-01-01T00:00:00Z")["next"][0]["utc"] == "2099-01-01T02:30:00Z"
        with pytest.warns(MistakeWarning, match="has passed, so nothing was changed"):
            assert dts.pause_schedule("nightly", "2020-01-01T00:00:00Z")["next"][0]["utc"] == "2099-01-01T02:30:00Z"
        assert dts.resume_schedule("nightly")["paused"] is False
        assert dts.task(dts.run_schedule("nightly")).spec.name == "nightly"
        assert dts.backfill_schedule("nightly", "2026-11-01T00:00Z", "2026-11-01T12:00Z") == [
            "nightly.20261101T023000Z"
        ]
        with pytest.raises(Refused, match="five fields"):
            dts.apply_schedule("nightly", cron="30 2 *", task={"content": "backup"})
        dts.delete_schedule("nightly")
        assert dts.schedule("nightly") is None


@pytest.mark.parametrize("name", ["UTC", "America/New_York"])
def test_the_zone_local_of_tzlocal_gets_its_real_name(backend: ApiBackend, name: str) -> None:
    with files("tzdata.zoneinfo").joinpath(name).open("rb") as file, Client(backend.url) as dts:
        zone = ZoneInfo.from_file(file, key="local")
        assert dts.apply_schedule("x", cron="@daily", timezone=zone, task={"content": "backup"})["timezone"] == name

"""Both clients take a datetime for each time and a timedelta for each duration, and never guess a time zone."""

from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from dts_client import Query
from dts_client.errors import InvalidTask
from dts_client.fields import schedule_document

BERLIN = ZoneInfo("Europe/Berlin")
SUMMER = datetime(2099, 7, 1, 8, tzinfo=BERLIN)
NAIVE = SUMMER.replace(tzinfo=None)
HOUR = timedelta(hours=1)
TASK = {"content": "true"}


def test_a_task_takes_times_and_durations(dts: Any) -> None:
    durations = dict.fromkeys(("timeout", "retry_delay", "max_retry_delay", "delay", "start_within"), HOUR / 7200)
    spec = dts.submit("true", retries=1, **durations).spec
    assert [getattr(spec, name) for name in durations] == [0.5] * 5
    spec = dts.submit("true", start_at=SUMMER, start_by=SUMMER + HOUR).spec
    assert (spec.start_at, spec.start_by) == ("2099-07-01T06:00:00.000Z", "2099-07-01T07:00:00.000Z")


def test_a_schedule_takes_times_durations_dates_and_a_zone(dts: Any) -> None:
    times = {"from_": SUMMER, "until": SUMMER + 48 * HOUR, "except_": [date(2099, 7, 2)], "timezone": BERLIN}
    made = dts.apply_schedule("s", every=12 * HOUR, offset=HOUR / 40, jitter=HOUR, task=TASK, **times)
    assert (made["every"], made["offset"], made["jitter"], made["timezone"]) == ("12h", "90s", 3600, "Europe/Berlin")
    assert [one["utc"] for one in made["next"]] == ["2099-07-01T12:01:30Z", "2099-07-03T00:01:30Z"]


def test_a_pause_takes_a_duration(dts: Any) -> None:
    dts.apply_schedule("s", every="1h", task=TASK)
    before = datetime.now(UTC).replace(microsecond=0)
    dts.pause_schedule("s", HOUR)
    assert before <= datetime.fromisoformat(dts.schedule("s")["paused"]) - HOUR <= datetime.now(UTC)


def test_a_query_takes_times(dts: Any) -> None:
    dts.submit("true")
    assert [len(list(dts.tasks(query=query))) for query in (Query(until=SUMMER), Query(since=SUMMER))] == [1, 0]


def test_a_schedule_may_end_with_a_day() -> None:
    assert schedule_document({"every": "1h", "until": date(2099, 1, 8), "task": TASK})["until"] == "2099-01-08"


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (lambda dts: dts.submit("true", start_at=NAIVE), r"startAt: 2099-07-01T08:00:00 has no time zone.*astimezone"),
        (lambda dts: dts.submit_workflow({"a": {**TASK, "start_by": NAIVE}}), "tasks.a.startBy: .* no time zone"),
        (lambda dts: dts.apply_schedule("s", every="1h", until=NAIVE, task=TASK), "until: .* no time zone"),
        (lambda dts: dts.pause_schedule("s", NAIVE), "until: .* no time zone"),
        (lambda dts: dts.backfill_schedule("s", NAIVE, SUMMER), "first: .* no time zone"),
        (lambda dts: list(dts.audit(since=NAIVE)), "since: .* no time zone"),
        (lambda _: Query(since=NAIVE), "since: .* no time zone"),
        (lambda dts: dts.submit("true", start_at=date(2099, 1, 1)), "a date has no time of day"),
        (lambda dts: dts.submit("true", start_at=HOUR), "takes a time, not a timedelta; use delay instead"),
        (lambda dts: dts.submit("true", delay=SUMMER), "takes a duration, not a datetime; use start_at instead"),
        (lambda dts: dts.apply_schedule("s", every=HOUR / 2400, task=TASK), "every: must be whole seconds"),
        (lambda dts: dts.submit("true", retry_delay=HOUR, retryDelay=1), "retryDelay: is given twice"),
    ],
    ids=range(12),
)
def test_an_unclear_time_is_refused(call: Callable[[Any], Any], error: str, both: list[Any]) -> None:
    for dts in both:
        with pytest.raises(InvalidTask, match=error):
            call(dts)

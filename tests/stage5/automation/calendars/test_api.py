"""Calendars in the REST API, and in `dts apply`."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from common.domain.status import Answer
from stage5_ops.automation.calendars.store import CalendarStore
from tests.stage4.api.conftest import ApiBackend, ApiClient, ApiResponse
from tests.stage5.automation.jobs.conftest import api, backend, make_api

__all__ = ["api", "backend", "make_api"]

PATH = "/api/v1/calendars/cn"
DAYS = {"holidays": {"2150-01-01": "元旦"}, "workdays": ["2150-01-03"], "validUntil": "2150-12-31"}
"""1 January 2150 is a Thursday."""
DAILY = {"cron": "0 9 * * *", "calendar": "cn", "task": {"content": "true"}}
CALENDAR = "calendarId: cn\nholidays: [2150-01-01]\nvalidUntil: 2150-12-31\n"
USERS = (
    "jobId: pay\ntask: {content: pay}\nschedule: {cron: 0 9 1 * *, calendar: cn, workday: 2}\n---\n"
    "scheduleId: sales\ncron: 0 9 * * *\ncalendar: cn\ntask: {content: sell}\n"
)


def apply(api: ApiClient, *texts: str, **options: Any) -> ApiResponse:
    files = [{"name": f"f{number}", "text": text} for number, text in enumerate(texts)]
    return api("POST", "/api/v1/apply", {"source": "ops", "files": files, **options})


def done(answer: ApiResponse) -> list[str]:
    assert answer.status == 200, answer.json
    return [f"{one['action']} {one['id']}" for one in answer.json["changes"]]


def test_a_calendar_is_written_read_sent_back_and_deleted(api: ApiClient) -> None:
    created = api("PUT", PATH, DAYS)
    assert (created.status, {name: created.json[name] for name in DAYS}) == (201, DAYS)
    again = api("PUT", PATH, api("GET", PATH).json)
    assert (again.status, again.json) == (200, created.json)
    assert api("PUT", f"{PATH}?revision=1", {}).code == api("PUT", f"{PATH}?revision=0", {}).code == "CALENDAR_CHANGED"
    assert [one["calendarId"] for one in api("GET", "/api/v1/calendars").json["calendars"]] == ["cn"]
    assert api("PUT", "/api/v1/schedules/s", DAILY).status == 201
    refused = api("DELETE", PATH)
    assert (refused.status, refused.code, refused.json["schedules"]) == (409, "CALENDAR_IN_USE", ["s"])
    api("DELETE", "/api/v1/schedules/s")
    assert [api(method, PATH).status for method in ("DELETE", "DELETE", "GET")] == [200, 404, 404]


@pytest.mark.long
def test_mistakes_are_refused_with_422(api: ApiClient) -> None:
    for body in ({"holidays": ["soon"]}, {"calendarId": "other"}, {"holidays": 5}, []):
        assert api("PUT", PATH, body).code == "INVALID_CALENDAR"
    for method, path in (("PUT", "/api/v1/schedules/s"), ("POST", "/api/v1/schedules:preview")):
        refused = api(method, path, DAILY)
        assert (refused.status, "there is no calendar 'cn'" in refused.json["detail"]) == (422, True)


@pytest.mark.long
def test_a_preview_has_the_skipped_days(api: ApiClient) -> None:
    api("PUT", PATH, DAYS)
    found = api("POST", "/api/v1/schedules:preview", DAILY | {"after": "2150-01-01T00:00Z", "count": 3}).json
    assert [one["utc"][:10] for one in found["next"]] == ["2150-01-02", "2150-01-03", "2150-01-05"]
    assert found["skippedDays"] == [
        {"day": "2150-01-01", "reason": "holiday: 元旦"},
        {"day": "2150-01-04", "reason": "weekend"},
    ]


@pytest.mark.long
def test_apply_creates_a_calendar_first_changes_it_by_day_and_prunes_it_last(api: ApiClient) -> None:
    created = apply(api, USERS, CALENDAR)
    assert done(created) == ["create cn", "create pay", "create sales"]
    assert [text.partition(" on ")[0] for text in created.json["warnings"]] == ["job pay: it does not run"]
    assert done(apply(api, USERS, CALENDAR)) == []
    changed = apply(api, USERS.replace("sell", "sell more"), CALENDAR.replace("01-01]", "01-01, 2150-05-01]"))
    assert done(changed) == ["change cn", "change sales"]
    assert changed.json["changes"][0]["fields"] == [{"field": "holidays.2150-05-01", "old": None, "new": True}]
    assert done(apply(api, "calendarId: plain", prune=True)) == [
        "create plain",
        "delete sales",
        "delete pay",
        "delete cn",
    ]


@pytest.mark.long
def test_apply_changes_nothing_if_a_schedule_would_lose_its_calendar(api: ApiClient) -> None:
    missing = apply(api, USERS).json["errors"]
    assert [(one["line"], one["message"].partition(";")[0]) for one in missing] == [
        (3, "job pay: schedule.calendar: there is no calendar 'cn'"),
        (7, "schedule sales: calendar: there is no calendar 'cn'"),
    ]
    (only,) = apply(api, USERS, CALENDAR.replace("01-01", "02-30")).json["errors"]
    assert (only["file"], only["line"]) == ("f1", 2)
    done(apply(api, CALENDAR))
    api("PUT", "/api/v1/schedules/by-hand", DAILY)
    (used,) = apply(api, "calendarId: plain", prune=True).json["errors"]
    assert "cn can't be deleted: these schedules use it: by-hand" in used["message"]
    assert api("GET", "/api/v1/calendars/plain").status == 404


@pytest.mark.long
def test_apply_warns_if_a_changed_calendar_repeats_a_run(api: ApiClient) -> None:
    past, calendar = datetime.now(UTC).date() - timedelta(days=2), "calendarId: cn\nweekend: []\n"
    times = f"cron: 0 9 {past.day} * *, calendar: cn, onDayOff: next"
    job = f"jobId: pay\ntask: {{content: pay}}\nschedule: {{{times}}}"
    assert apply(api, job, calendar).json["warnings"] == []
    (warning,) = apply(api, job, f"{calendar}holidays: [{past}/{past + timedelta(days=5)}]").json["warnings"]
    assert warning.startswith(f"job pay: the run of {past} was due on {past}, and now runs again")


@pytest.mark.long
def test_apply_warns_of_an_expired_calendar(api: ApiClient) -> None:
    (warning,) = apply(api, "calendarId: cn\nvalidUntil: 2020-01-01").json["warnings"]
    assert "'cn' expired after 2020-01-01" in warning


def test_a_calendar_with_another_revision_is_not_deleted(api: ApiClient, backend: ApiBackend) -> None:
    api("PUT", "/api/v1/calendars/days", {})
    assert CalendarStore(backend.store).delete("days", "ann", seen="7") == (Answer.CONFLICT, [])
    assert api("GET", "/api/v1/calendars/days").status == 200

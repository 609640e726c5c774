"""Schedules start tasks at given times. docs/schedules.md lists their fields."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

from dts_client.fields import schedule_document
from dts_client.http import Document, Http
from dts_client.local_zone import PREFER_EFFECTIVE, as_stored, warn_of_definition
from dts_client.mistakes import warn, warn_of_mistakes
from dts_client.resources import item_path, read_all, read_item
from dts_client.selections import uploader, with_bundle_ids
from dts_client.times import Time, time_text

PATH = "/api/v1/schedules"
PAGE = 500


class Schedules:
    """The requests of the REST API for schedules, which are returned as dicts. Thread-safe.

    Raises Refused, whose text says how to correct the request, Unavailable and Unanswered.
    """

    _http: Http

    def apply_schedule(self, schedule_id: str, **fields: Any) -> Document:
        """Create or change a schedule, and return it with its next times. Repeating it changes nothing.

        `apply_schedule("nightly", cron="30 2 * * *", timezone="Europe/Berlin", task={"content": "backup"})`

        Times may be datetimes with a time zone, and durations timedeltas. Write `from_` and `except_` with the `_`.
        """
        document = with_bundle_ids(schedule_document(fields), uploader(self._http))
        return as_stored(self._put_schedule(schedule_id, document))

    def schedule(self, schedule_id: str) -> Document | None:
        """Return the schedule with its next times and last runs, or None if it does not exist."""
        return read_item(self._http, PATH, schedule_id)

    def schedules(self) -> Iterator[Document]:
        """Yield all schedules, sorted by id. Further pages are read when needed."""
        return read_all(self._http, PATH, PAGE)

    def pause_schedule(self, schedule_id: str, until: Time | timedelta | None = "", reason: str = "") -> Document:
        """Start no runs until `resume_schedule`, until a time like 2027-01-07T06:00:00Z, or for a timedelta.

        A server lists the pause with its `reason`.
        """
        if isinstance(until, timedelta):
            until = datetime.fromtimestamp(self._http.clock.time(), UTC) + until
        end = "" if until is None else time_text(until, "until")
        body = {name: value for name, value in (("until", end), ("reason", reason)) if value}
        answer = self._http.ask("POST", f"{item_path(PATH, schedule_id)}/pause", body)
        warn(*(text for text in answer.get("warnings", ()) if text.startswith("until: ")))
        return answer

    def resume_schedule(self, schedule_id: str) -> Document:
        """Start runs again, from now on. `leftOutWork` in the answer names the days that its pauses have left out."""
        return self._http.ask("POST", f"{item_path(PATH, schedule_id)}/resume")

    def run_schedule(self, schedule_id: str) -> str:
        """Start an additional run now, and return the id of its task or workflow. This request is never repeated."""
        started = self._run_schedule(schedule_id)
        return str(started.get("taskId") or started["workflowId"])

    def backfill_schedule(self, schedule_id: str, first: Time, last: Time) -> list[str]:
        """Create the missing runs between two times, and return the ids of their tasks or workflows."""
        filled = self._backfill_schedule(schedule_id, first, last)
        return list(filled.get("taskIds") or filled.get("workflowIds") or [])

    def plan_backfill(self, schedule_id: str, first: Time, last: Time) -> Document:
        """Return what `backfill_schedule` would do, and start nothing (stage 5).

        Each of its `times` has the `action` run or skip. The latter comes with a `reason`.
        Its `warnings` name the failed runs that it would not repeat.
        """
        return self._http.ask("POST", f"{item_path(PATH, schedule_id)}/backfill/plan", _period(first, last))

    def delete_schedule(self, schedule_id: str) -> None:
        """Delete a schedule. The tasks that it created stay."""
        self._http.ask("DELETE", item_path(PATH, schedule_id))

    def _put_schedule(self, schedule_id: str, document: Document, revision: str = "") -> Document:
        query = [("revision", revision)] if revision else []
        stored = self._http.ask("PUT", item_path(PATH, schedule_id), document, query=query, headers=PREFER_EFFECTIVE)
        return warn_of_definition(stored, f"schedule {schedule_id}")

    def _run_schedule(self, schedule_id: str) -> Document:
        return self._http.ask("POST", f"{item_path(PATH, schedule_id)}/run", again=False)

    def _backfill_schedule(self, schedule_id: str, first: Time, last: Time) -> Document:
        times = _period(first, last)
        return warn_of_mistakes(self._http.ask("POST", f"{item_path(PATH, schedule_id)}/backfill", times))


def _period(first: Time, last: Time) -> Document:
    return {"from": time_text(first, "first"), "until": time_text(last, "last")}

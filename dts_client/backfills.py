"""Backfills run a job for a range of days (stage 5). docs/backfill.md describes them."""

from datetime import date

from dts_client.http import Document, Http
from dts_client.resources import item_path, read_item

REPAIRS = "/api/v1/repairs"


class Backfills:
    """`days` is a range like "2026-12-01..2026-12-31", or one day. Its ends can be months or hours. Thread-safe.

    Raises Refused, whose text says how to correct the request, Unavailable and Unanswered.
    """

    _http: Http

    def plan_job_backfill(
        self, job_id: str, days: str | date, *, again: bool = False, followers: bool = True
    ) -> Document:
        """Return the `runs` that `backfill_job` would start, and the work that is `leftOut`. It starts nothing."""
        asked = {"days": str(days), "again": again, "followers": followers}
        return self._http.ask("POST", f"{_path(job_id)}/plan", asked)

    def backfill_job(
        self, job_id: str, days: str | date, *, again: bool = False, followers: bool = True, at_once: int = 0
    ) -> Document:
        """Run the days that have failed or have never run, and with `again` also the done ones. It does not wait.

        Returns the `plan`, and the `repair` that carries it out, which is None if there is nothing to run.
        """
        plan = self.plan_job_backfill(job_id, days, again=again, followers=followers)
        asked = {"days": str(days), "again": again, "followers": followers, "atOnce": at_once, "planId": plan["planId"]}
        repair = self._http.ask("POST", _path(job_id), asked) if plan["runs"] else None
        return {"plan": plan, "repair": repair}

    def repair(self, repair_id: str) -> Document | None:
        """Return the progress of a backfill or repair, or None. It has ended when it has a `finishedAt`."""
        return read_item(self._http, REPAIRS, repair_id)

    def stop_repair(self, repair_id: str) -> Document:
        """Start no more runs of a backfill or repair. Those that have started go on."""
        return self._http.ask("POST", f"{item_path(REPAIRS, repair_id)}/stop")


def _path(job_id: str) -> str:
    return f"{item_path('/api/v1/jobs', job_id)}/backfill"

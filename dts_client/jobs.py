"""Jobs: tasks and workflows with a name, parameters and revisions. docs/jobs.md explains them."""

import threading
import uuid
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from dts_client.api import path_of
from dts_client.errors import DtsError, InvalidTask, Unanswered, Unavailable
from dts_client.fields import job_document, may_be_period, params_document, period_text
from dts_client.http import Document, Http, Refused, repeat_with, rest_of
from dts_client.local_zone import PREFER_EFFECTIVE, as_stored, warn_of_definition
from dts_client.once import start_once
from dts_client.param_texts import as_pairs
from dts_client.resources import item_path, read_all, read_item, run_id_for
from dts_client.selections import uploader, with_bundle_ids
from dts_client.status import RunWarning, Status, warnings_of
from dts_client.times import Duration, seconds
from dts_client.workflows import LOOK_EVERY, prefer_wait, rest_until
from dts_client.workflows import PATH as WORKFLOWS

PATH = "/api/v1/jobs"
PAGE = 100
JOBS_PAGE = 1000
"""The largest page that the API allows, because it checks all jobs for failures with each page."""
PATIENCE = 60.0
"""How long the API may be away before a wait fails, in seconds."""


@dataclass(frozen=True, slots=True)
class Run:
    """One run of a job, which is a task or a workflow. Times are ISO 8601 text in UTC, or empty."""

    run_id: str
    """The id of its task or workflow."""
    is_workflow: bool
    status: Status
    job_id: str
    revision: int
    params: Mapping[str, Any]
    """All values, with the defaults. Dates are text, like "2027-01-03"."""
    started_by: str
    created_at: str
    started_at: str
    finished_at: str
    existed: bool = False
    """Whether `run_job` started nothing, because an earlier call had the same `request_id`."""
    warning: str = ""
    """From `run_job`: why no agent can take its task now."""
    deleted: bool = False
    """From `job_runs`: its tasks were deleted for their age. Only its id, status and times are left."""
    late: bool = False
    """From `job_runs`: it had not ended within its `lateAfter`."""
    warnings: tuple[RunWarning, ...] = ()
    """What it has lost, like a machine that was left out."""
    number: int = 0
    """The 42 of `release#42`. 0 for runs from before 0.7.0."""


class Jobs:
    """The requests of the REST API for jobs, which are returned as dicts. Thread-safe.

    Raises Refused, whose text says how to correct the request, NotAllowed, Unavailable and Unanswered.
    """

    _http: Http

    def run_job(
        self,
        job_id: str,
        params: Mapping[str, object] | None = None,
        *,
        request_id: str = "",
        followers: bool = True,
        again: bool = False,
    ) -> Run:
        """Start a run of a job, and return it: `run_job("report", {"day": date(2027, 1, 3)})`.

        An `hour` takes a datetime with a time zone, and a `month` the date of its first day. Texts work too.

        Calls with the same `request_id` start one run. Without one it gets a random one, so that a lost answer never
        starts a second run; Unanswered names it. Raises Refused if there is no such job or a parameter is wrong.
        With `followers=False`, it starts no jobs that follow it.

        If each day of the job counts, a day that is done or in progress raises Refused with the code ALREADY_DONE.
        An operator can insist with `again=True`, which is recorded in the audit log.
        """
        self._refuse_rounding(job_id, params or {})
        body = {
            "params": params_document(self._with_periods(job_id, params or {})),
            "requestId": request_id or uuid.uuid4().hex,
            "followers": followers,
        }
        start = partial(self._http.ask, "POST", f"{item_path(PATH, job_id)}/runs", body)
        try:
            started = start_once(self._http, start, again=again)
        except Unanswered as lost:
            raise repeat_with(lost, "request_id", str(body["requestId"])) from lost
        is_workflow = "taskId" not in started
        run_id = started["workflowId" if is_workflow else "taskId"]
        try:
            run = self._read_run(run_id, is_workflow=is_workflow)
        except DtsError as error:
            raise Unanswered(f"run {run_id} was started, but can't be read now: {error}") from error
        # If an id made here is known, an earlier try of this call has started the run.
        existed = bool(request_id and started.get("existed"))
        return replace(run, existed=existed, warning=started.get("warning") or "")

    def _with_periods(self, job_id: str, params: Mapping[str, object]) -> Mapping[str, object]:
        """Return the values with texts for hours and months. The job is read only if a value could be one."""
        if not any(map(may_be_period, params.values())):
            return params
        declared = (self.job(job_id) or {}).get("params", {})
        return {name: period_text(value, declared.get(name, {}), f"params.{name}") for name, value in params.items()}

    def _refuse_rounding(self, job_id: str, params: Mapping[str, Any]) -> None:
        for name, value in params.items():
            # The name is compared, because importing `decimal` would slow down each command.
            if type(value).__name__ != "Decimal" or type(value)(repr(float(value))) == value:
                continue
            declared = (self.job(job_id) or {}).get("params", {})
            if declared.get(name, {}).get("type") == "number":
                advice = "Round it, or give the parameter `type: text`"
                raise InvalidTask(f"{name}: would be rounded, because a `number` has about 15 digits. {advice}")

    def job_run(self, run: str) -> Run:
        """Return a run by its id or number: `job_run("release#42")`. Raises Refused if there is no such run."""
        return self._find_run(run)

    def wait_for_run(self, run: Run | str, timeout: Duration | None = None) -> Run:
        """Return a run, given as a Run or as for `job_run`, when it has ended, or as it is after `timeout` seconds.

        If the API is away, this waits up to a minute for it. Raises Refused if there is no such run.
        """
        clock = self._http.clock
        end = float("inf") if timeout is None else clock.monotonic() + seconds(timeout)
        answered = clock.monotonic()
        while True:
            asked = clock.monotonic()
            try:
                if isinstance(run, str):
                    run = self._find_run(run, end - asked)
                else:
                    run = self._read_run(run.run_id, end - asked, is_workflow=run.is_workflow)
            except Unavailable as error:
                if clock.monotonic() > min(answered + PATIENCE, end):
                    raise
                clock.wait(threading.Event(), rest_of(error, 0.5))
                continue
            answered = clock.monotonic()
            if run.status.final or answered >= end:
                return run
            rest_until(clock, min(asked + LOOK_EVERY, end))

    def job_runs(self, job_id: str, *, params: Mapping[str, object] | None = None) -> Iterator[Run]:
        """Yield the runs of a job, newest first. Further pages are read when needed.

        With `params`, like {"day": "2027-03-01"}, it yields only the runs that have all these values.
        """
        query = [("param", pair) for pair in as_pairs(params or {})]
        entries = read_all(self._http, f"{item_path(PATH, job_id)}/runs", PAGE, query)
        return (_run(entry, {**entry, "jobId": job_id}) for entry in entries)

    def jobs(self, search: str = "", *, containing: str = "") -> Iterator[Document]:
        """Yield the jobs with their last runs, sorted by id. `search` is a part of the id, title or description.

        `containing` is a text anywhere in the definition, in any case. Runners may not use it.
        """
        query = {"search": search, "containing": containing}
        return read_all(self._http, PATH, JOBS_PAGE, [(name, text) for name, text in query.items() if text])

    def job(self, job_id: str, revision: int | None = None) -> Document | None:
        """Return the job as it is now, or as it was in `revision`; None if that does not exist."""
        return read_item(self._http, PATH, job_id, _revision(revision))

    def job_revisions(self, job_id: str) -> list[Document]:
        """Return the revisions of a job, newest first, each with who made it and when."""
        return list(self._http.ask("GET", f"{item_path(PATH, job_id)}/revisions")["revisions"])

    def put_job(self, job_id: str, *, if_revision: int | None = None, **fields: Any) -> Document:
        """Create or replace a job, and return it. If nothing differs, it keeps its revision.

        `put_job("report", params={"day": {"type": "date"}}, files=["report"],
        task={"content": './report "$PARAM_DAY"'})`

        With `if_revision`, raises Refused unless the job has that revision; 0 means that it must not exist.
        """
        body = with_bundle_ids(job_document(fields), uploader(self._http))
        stored = self._http.ask(
            "PUT", item_path(PATH, job_id), body, query=_revision(if_revision), headers=PREFER_EFFECTIVE
        )
        return as_stored(warn_of_definition(stored, f"job {job_id}"))

    def delete_job(self, job_id: str, *, if_revision: int | None = None) -> None:
        """Delete a job. Running runs continue, and those that have not started are cancelled."""
        self._http.ask("DELETE", item_path(PATH, job_id), query=_revision(if_revision))

    def _find_run(self, run_id: str, wait: float = 0.0) -> Run:
        """Read a run that may be a task or a workflow. For `wait` see `_read_run`."""
        run_id = run_id_for(self._http, run_id)
        for is_workflow in (False, True):
            try:
                # Not with `wait` at once, because a task that is no run must be refused without delay.
                run = self._read_run(run_id, is_workflow=is_workflow)
                return run if run.status.final or wait < 1 else self._read_run(run_id, wait, is_workflow=is_workflow)
            except Refused as refused:
                if refused.code != "NOT_FOUND":
                    raise
        raise _no_run(run_id)

    def _read_run(self, run_id: str, wait: float = 0.0, *, is_workflow: bool) -> Run:
        """Read a run. The API waits up to `wait` seconds for its end."""
        path = item_path(WORKFLOWS, run_id) if is_workflow else path_of(run_id)
        found = self._http.ask("GET", path, headers=prefer_wait(wait, minimal=is_workflow))
        if not found.get("job"):
            raise _no_run(run_id)
        return _run(found, found["job"])


def _run(state: Document, job: Document) -> Run:
    """Return the run for a task or workflow, and its record of the job."""
    return Run(
        run_id=state.get("taskId") or state["workflowId"],
        is_workflow=not state.get("taskId"),
        status=Status(state["status"]),
        job_id=job["jobId"],
        revision=job["revision"] or 0,
        params=job["params"],
        started_by=job["startedBy"] or "",
        created_at=state["createdAt"] or "",
        started_at=state["startedAt"] or "",
        finished_at=state["finishedAt"] or "",
        deleted=bool(state.get("deleted")),
        late=bool(state.get("late")),
        warnings=warnings_of(state),
        number=job.get("number") or 0,
    )


def _no_run(run_id: str) -> Refused:
    return Refused({"detail": f"no job has a run {run_id!r}", "code": "NOT_FOUND"}, 404)


def _revision(number: int | None) -> list[tuple[str, str]]:
    return [] if number is None else [("revision", str(number))]

"""Jobs with runs, for tests."""

from dataclasses import replace
from typing import Any

from common.domain.result import Reason, failure
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.console.conftest import ConsoleBackend

REPORT: dict[str, Any] = {
    "description": "Sales of one day, as CSV",
    "params": {
        "day": {"type": "date", "description": "The day of the sales, in Berlin time."},
        "region": {"type": "choice", "choices": ["eu", "us"], "default": "eu"},
        "rows": {"type": "integer", "min": 1, "max": 1000, "default": 100},
        "mail": {"type": "boolean", "default": True, "description": "Send it to the sales team."},
        "note": {"type": "text", "default": "daily"},
    },
    "task": {"content": './report --day "$PARAM_DAY" --region "$PARAM_REGION"'},
}
PLAIN: dict[str, Any] = {"task": {"content": "true"}}
RELEASE: dict[str, Any] = {
    "description": "Build, test and roll out a version on all web servers",
    "params": {"version": {"type": "text", "pattern": "[0-9.]+"}},
    "workflow": {"tasks": {"build": {"content": "make"}, "ship": {"content": "make ship", "needs": ["build"]}}},
}
OTHERS = (
    ("backup-postgres", "Dump the shop's database and upload it", "30 2 * * *", "++++++++++"),
    ("clean-uploads", "Remove temporary files older than a week", "0 4 * * *", "+++++-++++"),
    ("import-prices", "Fetch the suppliers' price lists", "15 * * * *", "+++++++---"),
    ("rebuild-search", "Index all products again", "", "++++>"),
    ("renew-tls", "Renew TLS certificates that expire within 30 days", "0 6 * * 1", "++++++"),
    ("restore-staging", "Copy last night's backup to staging, without personal data", "", ""),
    ("send-invoices", "Send this month's invoices to customers", "0 8 1 * *", "+++"),
    ("sync-warehouse", "Copy new orders to the data warehouse", "*/30 * * * *", "++++++++++"),
    ("test-restore", "Restore the newest backup, and count its rows", "0 5 * * 0", "++++++++"),
    ("update-geoip", "Download the GeoIP database", "0 7 * * 3", "++-+++++++"),
)
"""Id, description, cron expression, and the runs: + succeeded, - failed, > is running."""


def allow_jobs(backend: ConsoleBackend) -> None:
    """Announce what a task-manager of stage 5 announces."""
    backend.store.announce("manager m1", [*STAGE_5_FEATURES, *FEATURES], 3600)


def put(backend: ConsoleBackend, job_id: str, definition: dict[str, Any], source: str | None = None) -> None:
    allow_jobs(backend)
    saved = StoreJobs.on(backend.service).put_job(job_id, Job.of(definition), "api-1/mia", source=source, admin=True)
    assert saved.answer.done


def start(backend: ConsoleBackend, job_id: str, **params: Any) -> str:
    """Start a run, and return the id of its task or workflow."""
    started = StoreJobs.on(backend.service).run_job(job_id, params, "api-1/mia")
    return str(started.get("taskId") or started["workflowId"])


def play(backend: ConsoleBackend, job_id: str, results: str, **params: Any) -> list[str]:
    """Run a job once for each sign, as in OTHERS. Returns the ids of the tasks."""
    failed = replace(failure(Reason.EXIT_CODE, "exit code 3", exit_code=3), output="HTTP 503 from the supplier\n")
    ids = []
    for sign in results:
        ids.append(start(backend, job_id, **params))
        held = backend.run(ids[-1])
        if sign != ">":
            backend.ends(held, failed if sign == "-" else None)
    return ids


def add_sample_jobs(backend: ConsoleBackend) -> None:
    put(backend, "report", REPORT | {"description": "Sales"})
    put(backend, "report", REPORT)
    play(backend, "report", "++-+++++", day="yesterday")
    put(backend, "release", RELEASE)
    for job_id, description, cron, results in OTHERS:
        schedule = {"schedule": {"cron": cron}} if cron else {}
        put(backend, job_id, PLAIN | {"description": description} | schedule, "ops" if cron else None)
        play(backend, job_id, results)

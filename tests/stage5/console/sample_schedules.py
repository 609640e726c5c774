"""The schedules of a small company, each with a run that has ended. Some have failed."""

from dataclasses import replace
from typing import Any

from common.domain.result import Reason, Result, failure
from common.features.schedules.schedule import Schedule
from tests.stage5.console.conftest import ConsoleBackend

STEPS = {
    "extract": {"content": "python etl/extract.py --day yesterday"},
    "load-into-the-data-warehouse": {"content": "python etl/load.py", "needs": ["extract"]},
}
LONG = "export-customer-invoices-to-the-tax-adviser"
SCHEDULES: dict[str, tuple[dict[str, Any], Any]] = {
    "backup-database": ({"cron": "30 2 * * *"}, "pg_dump shop | gzip > /backup/shop-$(date +%F).sql.gz"),
    "backup-files": ({"cron": "0 3 * * *"}, ["restic", "backup", "/srv/uploads", "--tag", "every night"]),
    "clean-tmp": ({"cron": "@weekly", "paused": True}, "find /tmp/shop -mtime +7 -delete"),
    LONG: (
        {"cron": ["0 6 1 * *", "0 6 15 * *"]},
        "/opt/accounting/bin/export-invoices sftp://tax.example.com/incoming/invoices/2027/datev",
    ),
    "nightly-etl": ({"cron": "0 4 * * MON-FRI", "workflow": {"tasks": STEPS}}, None),
    "renew-certificates": ({"cron": "17 5 * * *"}, "certbot renew --quiet"),
    "sync-stock": ({"every": "15m"}, "python manage.py sync_stock"),
}
"""The times and the command of each schedule."""
FAILURES = {
    "backup-database": (1, "gzip: stdout: No space left on device\n"),
    "nightly-etl": (2, "psycopg.OperationalError: connection to server at db1, port 5432 failed\n"),
}


def failed(code: int, output: str) -> Result:
    return replace(failure(Reason.EXIT_CODE, f"exit code {code}", exit_code=code), output=output)


def run_for(backend: ConsoleBackend, schedule_id: str, day: str) -> str:
    """Start the run of a daily schedule for a past day, and return its id."""
    filled = backend.service.backfill_schedule(schedule_id, f"{day}T00:00:00Z", f"{day}T23:59:59Z", "api-1/mia")
    document = filled.document or {}
    (run_id,) = document.get("taskIds") or document["workflowIds"]
    return str(run_id)


def add_sample_schedules(backend: ConsoleBackend) -> None:
    """Create the schedules, and run each that is not paused."""
    for name, (times, content) in SCHEDULES.items():
        runs = {"task": {"content": content}} if content else {}
        backend.service.put_schedule(name, Schedule.of({"timezone": "Europe/Berlin"} | times | runs), "api-1/mia")
        if not times.get("paused"):
            run = backend.service.run_schedule(name, "api-1/mia").document or {}
            task_id = run.get("taskId") or f"{run['workflowId']}.extract"
            backend.ends(backend.run(task_id), failed(*FAILURES[name]) if name in FAILURES else None)
    backend.store.promote("leader")

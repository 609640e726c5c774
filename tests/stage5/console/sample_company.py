"""The jobs of a small shop and its bad nights, for the pictures of the README and the manual."""

from dataclasses import dataclass
from typing import Any

REGION = {"type": "choice", "choices": ["eu", "us"], "default": "eu"}
MACHINES = {"db1": "db", "app1": "app", "web1": "web", "web2": "web", "web3": "web"}
"""The role of each machine."""


@dataclass(frozen=True)
class SampleJob:
    """A job with one command. It starts at the times of `cron`, after the job `after`, or on demand."""

    description: str
    command: str
    seconds: int
    """How long it usually takes."""
    cron: str = ""
    after: str = ""
    day: str = ""
    """The default of its date, if it has one."""
    role: str = "app"
    has_regions: bool = False

    def definition(self) -> dict[str, Any]:
        task = {"content": self.command, "cwd": "/srv/shop", "labels": {"role": self.role}}
        job: dict[str, Any] = {"description": self.description, "task": task}
        if self.day:
            job["params"] = {"day": {"type": "date", "default": self.day}}
            task["content"] = f'{self.command} --day "$PARAM_DAY"'
        if self.cron:
            job["schedule"] = {"cron": self.cron, "timezone": "UTC"}
        if self.after:
            job["params"] = {"day": {"type": "date"}}
        if self.has_regions:
            job["params"]["region"] = REGION
        if self.after:
            job["after"] = {"job": self.after, "params": {name: {"from": name} for name in job["params"]}}
        return job


JOBS = {
    "payout": SampleJob("Pay the sellers for one day", "./payout", 410, "0 2 * * *", day="yesterday", has_regions=True),
    "receipt": SampleJob(
        "Mail each seller a receipt", "./receipts", 48, after="payout", day="yesterday", has_regions=True
    ),
    "snapshot": SampleJob("Copy a day's orders to the warehouse", "./snapshot", 860, "0 1 * * *", day="yesterday"),
    "sales-report": SampleJob("Send the sales of one day", "./report", 170, after="snapshot", day="yesterday"),
    "reconcile": SampleJob("Compare orders and bank statement", "./reconcile", 530, "30 6 * * 1-5", day="today"),
    "export-stock": SampleJob("Send the stock to the marketplaces", "./stock", 22, "40 */8 * * *", day="today"),
    "backup-postgres": SampleJob("Dump the shop's database and upload it", "./backup", 2280, "30 3 * * *", role="db"),
    "import-prices": SampleJob("Fetch the suppliers' price lists", "./prices", 95, "15 */3 * * *"),
    "rebuild-search": SampleJob("Index all products again", "./reindex", 1500, "0 9 * * *"),
    "renew-tls": SampleJob("Renew certificates that expire soon", "certbot renew", 9, "0 6 * * 1", role="web"),
    "restore-staging": SampleJob("Copy last night's backup to staging", "./restore", 1100, role="db"),
}
PAYOUT_IN_AMERICA = {"job": "payout", "cron": "0 8 * * *", "timezone": "UTC", "params": {"region": "us"}}
RELEASE = {
    "description": "Build a version, and roll it out on all web servers",
    "params": {"version": {"type": "text", "pattern": "[0-9.]+"}},
    "workflow": {
        "tasks": {
            "build": {"content": "make dist"},
            "install": {
                "content": './install "$PARAM_VERSION"',
                "needs": ["build"],
                "onEach": ["web1", "web2", "web3"],
            },
            "announce": {"content": "./announce", "needs": ["install"]},
            "undo": {"content": "./undo", "when": "failure", "undoes": ["install"]},
        }
    },
}
STEP_SECONDS = {"build": 205, "install": 52, "announce": 3, "undo": 20}

_BANK = "bank.example.com: 503 Service Unavailable"
FAILURES = {
    ("snapshot", 10): "psycopg.OperationalError: connection to db1 failed",
    ("reconcile", 6): "Error: the bank statement has not arrived",
    ("payout", 2): _BANK,
    ("payout", 0): _BANK,
}
"""The error of a job's scheduled runs, by how many days ago they ran."""

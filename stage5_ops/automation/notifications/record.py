"""Record: the state of a job or a run, and what each receiver has been sent about it."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from common.text.formatting import compact_json
from stage5_ops.automation.notifications.streaks import digest
from stage5_ops.base.work import DATE, Work

KEPT_RECEIVERS = 30
"""A record forgets the oldest receivers beyond this number. A job has at most ten at a time."""
ANY_CAUSE = "*"
"""Stands for the cause in a reminder, or in a message of a release that did not store causes."""


class Address(NamedTuple):
    """Identifies a receiver. Both parts are short digests, because URLs are secrets."""

    exact: str
    """Changes with the URL, the headers, and the value of a secret."""
    name: str
    """Stays when a header, a secret or DTS_NOTIFY_URL gets a new value, which often leads to the same people."""


class Position(NamedTuple):
    """Orders the runs of a job. A retry does not change it."""

    created_at: str = ""
    number: int = 0
    run_id: str = ""


class Report(NamedTuple):
    """A receiver's last message was about a failure."""

    name: str
    """See Address."""
    at: float
    """When, in seconds since 1970."""
    causes: list[str]
    """The kinds of cause that it got in this row of failures. Empty if the next failure is news to it."""


@dataclass(slots=True)
class Record:
    """It is stored as JSON in the hash of its job, schedule or run, and is deleted with that."""

    failures: int = 0
    """How many times in a row it has failed."""
    cause: str = ""
    """For a run, the digest of why it failed last."""
    newest: Position = field(default_factory=Position)
    """For a job, the newest run that has failed or succeeded."""
    reports: dict[str, Report] = field(default_factory=dict)
    """By `Address.exact`, oldest first."""
    failed_at: float = 0.0
    """For a job, when it failed last, in seconds since 1970."""
    work: Work | None = None
    """For a failing job, that of `newest`. None in the records of earlier releases."""
    old_work: str = ""
    """The same in the form of `old_work_of`."""
    is_scheduled: bool = False
    """For a failing job, whether a schedule has caused one of these failures."""

    @classmethod
    def decode(cls, text: str) -> Self:
        """Read what `encode` returns. Anything else is an empty record, so that the next failure is reported."""
        try:
            stored = json.loads(text)
            reports = {exact: Report(*report) for exact, report in stored["reports"].items()}
            return cls(
                int(stored["failures"]),
                stored["cause"],
                Position(*stored["newest"]),
                reports,
                stored["failedAt"],
                Work(dict(stored["params"])) if "params" in stored else None,
                stored.get("work", ""),
                stored.get("scheduled", False),
            )
        except ValueError, TypeError, KeyError, AttributeError:
            return cls()

    def encode(self) -> str:
        """Return '' for an empty record."""
        if self == Record():
            return ""
        reports = dict(list(self.reports.items())[-KEPT_RECEIVERS:])
        row = {"failures": self.failures, "failedAt": self.failed_at, "cause": self.cause}
        if self.old_work:
            row |= {"work": self.old_work, "scheduled": self.is_scheduled}
        if self.work:
            row["params"] = self.work.digests
        return compact_json({**row, "newest": self.newest, "reports": reports})

    def causes_sent_to(self, address: Address) -> list[str]:
        """Return an empty list unless the receiver knows of the present row of failures."""
        report = self.reports.get(address.exact)
        return report.causes if report else []

    def awaits_recovery(self, address: Address) -> bool:
        return address.exact in self.reports or any(report.name == address.name for report in self.reports.values())

    def add_report(self, address: Address, cause: str, at: float) -> None:
        """With '' as the cause, the message replaces no later one."""
        causes = sorted({*self.causes_sent_to(address), cause} - {""})
        self.reports.pop(address.exact, None)
        self.reports[address.exact] = Report(address.name, at, causes)

    def forget_causes(self, address: Address) -> None:
        if report := self.reports.get(address.exact):
            self.reports[address.exact] = report._replace(causes=[])

    def forget_causes_before(self, at: float) -> None:
        for exact, report in self.reports.items():
            if report.at < at:
                self.reports[exact] = report._replace(causes=[])

    def end_row(self, informed: list[Address]) -> None:
        """Note a success. The receivers that are not `informed` of it get `recovered` with a later one."""
        self.failures = 0
        self.failed_at = 0.0
        self.cause = ""
        self.work = None
        self.old_work = ""
        self.is_scheduled = False
        self.reports = {
            exact: report._replace(causes=[])
            for exact, report in self.reports.items()
            if not any(address.exact == exact or address.name == report.name for address in informed)
        }


def old_work_of(job_id: str, params: Mapping[str, object]) -> str:
    """Return the digest that the records of earlier releases have in place of `work`."""
    lasting = sorted((name, value) for name, value in params.items() if not DATE.fullmatch(str(value)))
    return digest(compact_json([job_id, lasting]))

"""An outage of the store or of the reports, and the file that keeps it across restarts of the server."""

import logging
import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from pydantic import TypeAdapter

from common.redis_client.errors import is_disk_full
from common.text.phrases import phrase
from stage5_ops.base.problems import Problem, ProblemKind

log = logging.getLogger("dts.problems")

FILE_SIZE = 4096
LONGEST_ERROR = 400


@dataclass(frozen=True, slots=True)
class Outage:
    """An outage that has lasted long enough for a message. Receivers are named by their index in DTS_NOTIFY_URL."""

    since: str
    error: str
    ended_at: str = ""
    notified_at: Mapping[int, float] = field(default_factory=dict)
    """When each receiver last got the problem."""
    resolved: frozenset[int] = frozenset()
    """The receivers that got its end."""
    kind: ProblemKind = ProblemKind.STORE_DOWN

    def problem(self, server: str, directory: Path | None) -> Problem:
        """`directory` is the data directory, if the store is in it."""
        if self.kind is ProblemKind.CHECK_FAILING:
            summary = phrase("outage.reports", "{} can't report failures and problems. {}", server, self.error)
            english = "Run `dts status`, read the log of the server or of the task-managers, then restart them."
            advice = phrase("outage.reports-do", english)
        elif directory and is_disk_full(self.error):
            summary = phrase("outage.disk", "The disk of the server {} is full, so nothing starts.", server)
            english = "Free some space on the disk of {}, but keep the files of dts. The server continues by itself."
            advice = phrase("outage.disk-do", english, str(directory))
        else:
            summary = phrase("outage.store", "{} can't use the store, so it starts nothing: {}", server, self.error)
            english = (
                "Start or repair Redis; in a cluster, start the servers that `dts server list` shows as away. "
                "dts continues by itself."
            )
            advice = (
                phrase("outage.embedded-do", "Read the log of `dts server`, remove the cause, and restart the server.")
                if directory
                else phrase("outage.external-do", english)
            )
        return Problem(self.kind, "", summary, advice, since=self.since)


class OutageFile:
    """It has a fixed size and is overwritten in place, so that it needs no room on a full disk."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._codec: TypeAdapter[Outage | None] = TypeAdapter(Outage | None)

    def load(self) -> Outage | None:
        """Return the stored outage. Creates the file if it is missing or damaged."""
        try:
            return self._codec.validate_json(self._path.read_bytes())
        except OSError, ValueError:
            self.save(None)
            return None

    def save(self, outage: Outage | None) -> None:
        """Only logs a failure, because the messages must be sent without the file, too."""
        try:
            with os.fdopen(os.open(self._path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
                file.write(self._codec.dump_json(outage).ljust(FILE_SIZE))
        except OSError as error:
            log.warning("can't write %s: %s; a restart may repeat a message", self._path, error.strerror)

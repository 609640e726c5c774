"""The one list of the plan's page: its rows, their groups, and which begin with a tick."""

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import get_args

from common.text.phrases import id_of, values_of
from stage5_ops.automation.open_work.model import Reason
from stage5_ops.automation.repairs.documents import LeftOutWork, PlannedWork, RepairWork, WorkList, WorkOrigin
from stage5_ops.automation.repairs.store import CHOSEN, Item
from stage5_ops.history.runs.causes import cause_key
from stage5_ops.history.runs.recent import Cause

DOUBTFUL = "doubtful"
OTHER = "other"
"""The group of work whose reason is not known, like that of a selected run which is not open."""
IN_REPAIR = "in-repair"
LARGEST_OPEN_GROUP = 6
LINES_ON_SCREEN = 17
_ORDER = (DOUBTFUL, "failed", "missed", "cancelled", *get_args(Reason), IN_REPAIR, OTHER)
_DOUBT = "repairs.other-values"
"""The note which says that another run may have done the work."""


@dataclass(frozen=True, slots=True)
class Row:
    """A piece of work. Without a `key` it can't run, and its work has the reason."""

    work: PlannedWork | LeftOutWork
    origin: WorkOrigin
    key: str
    is_ticked: bool

    @property
    def choice(self) -> str:
        return choice_of(self.work)

    @property
    def dates(self) -> list[str]:
        """The hours, days or months that it works on."""
        return [day for day in self.work.get("days", ()) if day != self.work["plannedAt"]]

    @property
    def order(self) -> tuple[str, bool, str, str]:
        """The values come last, so that the regions of a job have the same order on each day."""
        return self.work["plannedAt"] or "", not self.key, self.work["jobId"], str(sorted(self.work["params"].items()))

    @property
    def doubts(self) -> list[str]:
        return doubts_of(self.work)

    @property
    def other_runs(self) -> list[str]:
        """The runs that its doubts are about, like `payout#10`."""
        return [str(values_of(doubt)[0]) for doubt in self.doubts]

    @property
    def notes(self) -> list[str]:
        """Its other notes. Its group says why it has to be chosen, except for the advice about superseded work."""
        notes: list[str] = []
        for note in self.work.get("notes", ()):
            if id_of(note) == "repairs.chosen":
                notes += values_of(note) if self.origin["reason"] in ("superseded", OTHER) else ()
            elif id_of(note) != _DOUBT:
                notes.append(note)
        return notes


@dataclass(slots=True)
class Group:
    """The rows with one cause."""

    name: str
    """The key of its error, or else its `kind`."""
    kind: str
    """The reason why its work is open, DOUBTFUL, IN_REPAIR or OTHER."""
    cause: Cause | None
    rows: list[Row] = field(default_factory=list)
    is_open: bool = False

    @property
    def runnable(self) -> list[Row]:
        return [row for row in self.rows if row.key]

    @property
    def is_ticked(self) -> bool:
        return all(row.is_ticked for row in self.runnable)

    @property
    def dates(self) -> list[str]:
        """The dates that its rows work on, in order."""
        return sorted({date for row in self.rows for date in row.dates})

    @property
    def times_without_date(self) -> list[str]:
        """The planned times of its rows that have no date, in order."""
        return sorted({time for row in self.rows if not row.dates and (time := row.work["plannedAt"])})

    @property
    def job_ids(self) -> list[str]:
        return list(dict.fromkeys(row.work["jobId"] for row in self.rows))


def choice_of(work: RepairWork) -> str:
    """Return the name of a piece of work in addresses and forms."""
    return f"{work['jobId']}/{work['workId']}"


def doubts_of(work: PlannedWork | LeftOutWork) -> list[str]:
    """Return the notes which say that it may have been done."""
    return [note for note in work.get("notes", ()) if id_of(note) == _DOUBT]


def grouped(listed: WorkList, chosen: Collection[str]) -> list[Group]:
    """Return the groups in the order of the page. `chosen` has the reasons and pieces that the person has asked for."""
    groups: dict[str, Group] = {}
    for row in sorted(_rows(listed, chosen), key=lambda row: row.order):
        group = _group_for(row)
        groups.setdefault(group.name, group).rows.append(row)
    in_order = sorted(groups.values(), key=lambda group: (_ORDER.index(group.kind), -len(group.rows)))
    lines_left = LINES_ON_SCREEN - len(in_order)
    for group in in_order:
        lines = sum(1 + len(row.doubts) + len(row.notes) for row in group.rows)
        is_small = len(group.rows) <= LARGEST_OPEN_GROUP
        group.is_open = len(in_order) == 1 and len(group.rows) <= LINES_ON_SCREEN
        group.is_open |= is_small and (lines <= lines_left or not group.runnable)
        group.is_open |= group.kind == DOUBTFUL
        # A folded group would take as much room, and hide which day its tick starts.
        group.is_open |= len(group.rows) == 1 and len(in_order) <= LINES_ON_SCREEN
        lines_left -= lines if group.is_open else 0
    return in_order


def _rows(listed: WorkList, chosen: Collection[str]) -> list[Row]:
    rows = []
    for work in listed["plan"]["runs"]:
        needs_choice = CHOSEN in Item.from_key(work["key"]).options
        origin = _origin(listed, work, OTHER if needs_choice else "failed")
        is_wanted = not needs_choice or origin["reason"] in chosen or choice_of(work) in chosen
        rows.append(Row(work, origin, work["key"], is_ticked=is_wanted and not doubts_of(work)))
    for left_out in listed["plan"]["leftOut"]:
        origin = _origin(listed, left_out, OTHER)
        if left_out["reason"]["code"] in ("same", "done", "closed", "not-open"):
            # It is a selected run, and no piece of open work.
            origin = WorkOrigin(reason=OTHER, cause=None)
        elif left_out["reason"]["code"] == IN_REPAIR:
            origin = WorkOrigin(reason=IN_REPAIR, cause=None)
        rows.append(Row(left_out, origin, "", is_ticked=False))
    return rows


def _origin(listed: WorkList, work: RepairWork, otherwise: str) -> WorkOrigin:
    assumed = WorkOrigin(reason="paused" if work["leftOutByPause"] else otherwise, cause=None)
    return listed["origins"].get(choice_of(work), assumed)


def _group_for(row: Row) -> Group:
    """Work that may be done has its own group, so that the tick of a large group never includes it unseen."""
    if row.doubts:
        return Group(DOUBTFUL, DOUBTFUL, None)
    if cause := row.origin["cause"]:
        # Failures without a message have no common cause, but those of one job belong together.
        name = cause_key(cause | {"taskId": f"{row.work['jobId']} {cause['reason']} {cause['exitCode']}"})
        return Group(name, "failed", cause)
    reason = row.origin["reason"]
    return Group(reason, reason if reason in _ORDER else OTHER, None)

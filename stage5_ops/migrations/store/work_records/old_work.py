"""OldWork: a record that 0.25.0 or an earlier release has stored, and the piece of work that it is about."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal

from common.features.schedules.runs import PendingRun
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.rules.periods import dates_among
from stage5_ops.automation.open_work.rules.pieces import Moment, Period, Piece, make_piece, piece_of, scheduled_piece
from stage5_ops.automation.open_work.rules.rule import Params, Rule
from stage5_ops.base.scheduled_ids import SCHEDULED_ID

Kind = Literal["open", "done", "closed", "run"]
_KINDS: Mapping[str, Kind] = {"open": "open", "undone": "open", "done": "done", "closed": "closed"}


@dataclass(frozen=True, slots=True)
class OldWork:
    """A record, or with the kind `run` a result of scripts/read_old_runs.lua. Most fields are optional.

    run, number, params   its run, and the values as JSON
    schedule, plannedAt   the schedule that has caused it, and the planned time or else the creation
    isDue, standsInFor    that time has started it; the schedule whose work a person's run has done
    day                   the day of its steps
    began, endedAt        of a success
    createdAt, failedAt   of open work
    """

    kind: Kind
    old_id: str
    fields: Mapping[str, Any]

    @property
    def run(self) -> str:
        return str(self.fields.get("run", ""))

    @property
    def began(self) -> str:
        """When its run began, or when it was closed."""
        return self._first_of("began", "createdAt", "at")

    @property
    def decided_at(self) -> str:
        return self._first_of("endedAt", "failedAt") or self.began

    @property
    def is_due(self) -> bool:
        """Whether a scheduled time has started its run, and not a person. Release 0.21 does not store that."""
        return bool(self.fields.get("isDue", self._scheduled_id and self.run.endswith("Z")))

    @property
    def schedule_id(self) -> str:
        """The schedule that has asked for its work, or ''."""
        if scheduled := self._scheduled_id:
            return self._first_of("schedule") or scheduled["schedule"]
        # A step names the schedule of the run around it.
        is_owed = self.is_due or self.kind in ("open", "closed")
        return self._first_of("standsInFor") or (self._first_of("schedule") if is_owed else "")

    @property
    def is_scheduled_step(self) -> bool:
        """Whether its run is a step or a child run of one that a schedule has caused."""
        return bool(self.fields.get("schedule")) and not self.schedule_id

    @property
    def time(self) -> float:
        """Its planned time, or else its creation, in seconds since 1970."""
        if scheduled := self._scheduled_id:
            return PendingRun.parse(scheduled["time"]).time
        return to_seconds(self._first_of("plannedAt") or self.began)

    @property
    def _scheduled_id(self) -> re.Match[str] | None:
        found = SCHEDULED_ID.fullmatch(self.run.partition(":")[2])
        return None if found and found["step"] else found

    def _first_of(self, *names: str) -> str:
        return str(next(filter(None, map(self.fields.get, names)), ""))


def old_records(fields: Mapping[str, str]) -> list[OldWork]:
    """Return the records in the hash `work:<id>`, without the copies of a success under the id of other work."""
    found = []
    for name, text in fields.items():
        prefix, _, old_id = name.partition(":")
        if prefix in _KINDS:
            found.append(OldWork(_KINDS[prefix], old_id, json.loads(text)))
    return [work for work in found if not work.fields.get("otherWork")]


@dataclass(frozen=True, slots=True)
class OldPieces:
    """Finds the pieces of one job's old work."""

    rule: Rule
    leader: Rule | None
    former_defaults: Sequence[Params]
    """The defaults in each revision of the job."""

    def of(self, work: OldWork) -> Piece | None:
        """Return its piece; None if it does none of the job's work, or if its values are unknown."""
        rule = self.rule
        if not self.is_readable(work):
            return None
        params = json.loads(work.fields.get("params") or "{}")
        piece = piece_of(rule, params, self._moment(work, params))
        if piece is None:
            return None
        period = piece.period
        if day := self._recorded_day(work, params):
            period = Period(day, day)
        # Nobody has chosen a value that was the default.
        chosen = [name for name in piece.chosen if not self._was_default(name, params[name])]
        return make_piece(rule, params, period, chosen, piece.planned_at, piece.schedule_id)

    def is_readable(self, work: OldWork) -> bool:
        """Release 0.21 has stored the values of a success only in its run, and nothing about closed work."""
        has_values = "params" in work.fields or not self.rule.defaults
        return has_values and bool(work.run or "plannedAt" in work.fields)

    def under_old_id(self, work: OldWork) -> Piece:
        """Return a piece that no new run does, so that open work stays listed until somebody repairs or closes it."""
        params = json.loads(work.fields.get("params") or "{}")
        planned_at = work.fields["plannedAt"]
        period = Period(planned_at[:10], planned_at[:10], is_due_time=True)
        return replace(make_piece(self.rule, params, period, (), planned_at, work.schedule_id), work_id=work.old_id)

    def _moment(self, work: OldWork, params: Params) -> Moment:
        schedule = self.rule.schedule(work.schedule_id)
        if schedule:
            return Moment.scheduled(schedule, work.time)
        zone = self.rule.zone_for(params)
        if not work.schedule_id:
            return Moment(work.time, zone)
        of_leader = self.leader.schedule(work.schedule_id) if self.leader else None
        day = scheduled_piece(self.leader, of_leader, work.time).period.day if self.leader and of_leader else ""
        return Moment(work.time, zone, work.time, work.schedule_id, day)

    def _recorded_day(self, work: OldWork, params: Params) -> str:
        """Return a day that the rule can't find: that of its steps, or of a parameter that was renamed or removed."""
        rule = self.rule
        if dates_among(params, rule.days) or (rule.mode == "once" and not rule.days):
            return ""
        if rule.step_days and "day" in work.fields:
            return str(work.fields["day"])
        return min(dates_among(params, params.keys() - rule.defaults.keys()), default="")

    def _was_default(self, name: str, value: object) -> bool:
        return any(defaults[name] == value for defaults in self.former_defaults if name in defaults)

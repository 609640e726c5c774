"""Finds the schedule that an earlier import made of each line of a crontab, also if the line was edited since.

Lines have no identity, so they are compared with the stored schedules by command and time. A line whose schedule can't
be determined is refused: creating one might run the job twice, and changing one might end another job.
"""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from difflib import SequenceMatcher
from functools import cached_property, reduce
from typing import Any

from common.domain.errors import InvalidSchedule
from common.features.schedules.files import same_as, schedule_from_document
from common.features.schedules.schedule import Schedule
from common.text.phrases import phrase
from dts_client.json_types import Document
from dts_tools.crontab.commands import command_in
from dts_tools.crontab.ids import free_id, name_of, program_of
from dts_tools.crontab.parsing import CrontabEntry
from dts_tools.crontab.run_limit import new_limit, with_limit
from dts_tools.crontab.stage5_fields import AS_IN_CRON, with_fields_of

SOURCE = "crontab"
"""The tag of imported tasks whose value is the name from --source."""


@dataclass(frozen=True)
class ImportOptions:
    """The options of `dts schedule import` that decide what happens to each line."""

    prefix: str = ""
    source: str = ""
    labels: Mapping[str, str] | None = None
    replace: bool = False
    prune: bool = False
    keep_users: bool | None = None
    """Whether tasks get the users of a system crontab. With None, stored schedules stay as they are in that."""
    new_users: bool = False
    """Whether new schedules get them, if `keep_users` is None."""
    new_wait: bool = False
    """Whether new schedules get `onAgentLost: wait` and the other fields of AS_IN_CRON."""
    max_runs: int | None = None
    """How many runs of a line may overlap; 0 for any number. With None, stored schedules keep their limits."""
    slots: int = 0
    """The slots of the smallest agent for these lines; 0 if unknown. By default, a new line may use half of them."""

    @property
    def run_limit(self) -> int:
        """How many runs of a new line may overlap; 0 for any number."""
        return max(1, self.slots // 2) if self.max_runs is None else self.max_runs


@dataclass(frozen=True)
class ImportStep:
    """What to do with a line. `action` is create, change, keep, differs (a change that needs --replace) or refuse."""

    line: int
    schedule_id: str
    schedule: Schedule
    action: str
    message: str = ""

    @property
    def user(self) -> str:
        """The user that the schedule's task names, or ''."""
        return self.schedule.task.user if self.schedule.task else ""


@dataclass(frozen=True)
class ImportPlan:
    """The steps for all lines, and the ids of imported schedules that belong to no line."""

    steps: Sequence[ImportStep]
    leftovers: Sequence[str]
    """Those of this source."""
    unsourced: Sequence[str]
    """Those without a source. They may come from another crontab, so they are never deleted."""
    prune: bool
    """Whether the leftovers are to be deleted."""


@dataclass(frozen=True, eq=False)
class _Job:
    """A line or a stored schedule, with the parts by which they are compared."""

    schedule_id: str
    document: Document

    def __getitem__(self, name: str) -> Any:
        """Return a field of the task; {} if it is not set."""
        return (self.document.get("task") or {}).get(name) or {}

    @cached_property
    def command(self) -> str | None:
        return command_in(self["content"])

    @cached_property
    def program(self) -> str:
        return program_of(self.command or "")

    @cached_property
    def name(self) -> str:
        return name_of(self.command or "")

    @cached_property
    def words(self) -> str:
        """The command without quotes and escapes, with a blank before and after each word."""
        return " ".join(["", *re.findall(r"""[^\s\\%"'();]+""", self.command or str(self["content"])), ""])

    @cached_property
    def cron(self) -> str:
        return str(self.document.get("cron")).lower()

    @property
    def zone(self) -> str:
        return str(self.document.get("timezone", "UTC"))

    @property
    def source(self) -> str:
        return str(self["tags"].get(SOURCE, ""))

    @property
    def key(self) -> str:
        """Equal for jobs that do the same at the same times."""
        return json.dumps([self["content"], self.cron, self.zone, self["env"]], sort_keys=True)


def plan_import(entries: Sequence[CrontabEntry], stored: Sequence[Document], options: ImportOptions) -> ImportPlan:
    """Decide what to do with each line, given all stored schedules. Raises InvalidSchedule for invalid labels."""
    plan = _Planner(entries, stored, options).plan()
    complete = plan.steps and all(entry.schedule or not entry.runs for entry in entries)
    if options.prune and not (complete and all(step.action not in ("differs", "refuse") for step in plan.steps)):
        # The schedule of a refused line looks like a leftover.
        return _Planner(entries, stored, replace(options, prune=False)).plan()
    return plan


class _Planner:
    def __init__(self, entries: Sequence[CrontabEntry], stored: Sequence[Document], options: ImportOptions) -> None:
        self._options = options
        self._stored = {document["scheduleId"]: _Job(document["scheduleId"], document) for document in stored}
        self._lines: dict[_Job, tuple[CrontabEntry, Schedule]] = {}
        for entry in entries:
            if entry.schedule:
                schedule = _marked(entry.schedule, options)
                self._lines[_Job(options.prefix + entry.schedule_id, schedule.document())] = entry, schedule
        self._free = [job for job in self._stored.values() if self._may_be_ours(job)]
        """The schedules that may come from this crontab, and have no line yet."""
        self._line_programs = Counter(line.program for line in self._lines)
        self._stored_programs = Counter(job.program for job in self._free)
        self._known_source = any(job.source for job in self._free)
        self._pairs: dict[_Job, _Job] = {}
        self._recognised = False
        """Whether an unchanged line shows that this crontab was imported before."""

    def plan(self) -> ImportPlan:
        self._pair_unchanged()
        while self._pair_edited():
            pass
        taken = {job.schedule_id for job in (*self._pairs.values(), *self._free)}
        taken |= {line.schedule_id for line, (entry, _) in self._lines.items() if entry.named}
        steps = []
        for line, (entry, _) in self._lines.items():
            own = self._pairs.get(line)
            wanted = line.schedule_id if entry.named else self._new_id(line, taken)
            steps.append(self._step(line, own.schedule_id if own else wanted))
            taken.add(steps[-1].schedule_id)
        if any(step.action == "differs" for step in steps):
            # Without --replace a change only adds the source. Once that is known, edits are harder to recognise.
            steps = [replace(step, action="keep") if step.action == "change" else step for step in steps]
        leftovers = [job.schedule_id for job in self._free if job.source and not job.document.get("source")]
        return ImportPlan(
            steps, leftovers, [job.schedule_id for job in self._free if not job.source], self._options.prune
        )

    def _new_id(self, line: _Job, taken: set[str]) -> str:
        """Return the id for a line without a schedule. If the job has an id of 0.6.0, that shows the conflict."""
        old = self._options.prefix + line.program
        if line.name != line.program:
            for name, stored in self._stored.items():
                same = line.name in stored.words if name == old else line.words == stored.words
                if same and f"{name}-".startswith(f"{old}-") and name not in taken:
                    return str(name)
        return free_id(line.schedule_id, taken)

    def _may_be_ours(self, stored: _Job) -> bool:
        if stored.source:
            return stored.source == self._options.source
        prefix, program = self._options.prefix, f"({re.escape(stored.program)}|{re.escape(stored.name)})"
        name = stored.schedule_id.removeprefix(prefix)
        other_prefix = name not in stored.words and re.match(rf"(?!{program}(-|$)).+[-._]{program}(-|$)", name)
        imported = stored.command is not None and stored.schedule_id.startswith(prefix)
        return imported and not other_prefix and not self._other_machine(stored)

    def _other_machine(self, stored: _Job) -> bool:
        return any(stored["labels"].get(name, value) != value for name, value in (self._options.labels or {}).items())

    def _pair(self, line: _Job, stored: _Job) -> None:
        self._pairs[line] = stored
        self._free.remove(stored)
        self._recognised |= (line.words, line.cron) == (stored.words, stored.cron)

    def _unpaired(self) -> list[_Job]:
        return [line for line, (entry, _) in self._lines.items() if line not in self._pairs and not entry.named]

    def _pair_unchanged(self) -> None:
        for line, (entry, _) in self._lines.items():
            if entry.named and (stored := self._stored.get(line.schedule_id)) and stored in self._free:
                self._pair(line, stored)
        equal = defaultdict(list)
        for stored in sorted(self._free, key=lambda one: not one.source):
            equal[stored.key].append(stored)
        for line in self._unpaired():
            if equal[line.key]:
                self._pair(line, equal[line.key].pop(0))

    def _pair_edited(self) -> bool:
        """Pair each line and schedule that are more like each other than like any other. Returns if there were any."""
        scores: dict[_Job, dict[_Job, tuple[int, ...]]] = defaultdict(dict)
        for line in self._unpaired():
            for stored in self._free:
                if rank := self._rank(line, stored):
                    scores[line][stored] = scores[stored][line] = (rank, *_details(line, stored))
        best = {key: _best(others) for key, others in scores.items()}
        pairs = [(line, match) for line in self._unpaired() if (match := best.get(line)) and best[match] is line]
        for line, stored in pairs:
            self._pair(line, stored)
        return bool(pairs)

    def _rank(self, line: _Job, stored: _Job) -> int:
        """Return how sure it is that the line is an edit of the schedule; 0 if there is too little evidence."""
        program, time = line.program == stored.program, line.cron == stored.cron
        if line.words == stored.words and time:
            return 6
        counts = self._line_programs[line.program], self._stored_programs[line.program]
        if not stored.source and (self._known_source or (counts[1] > counts[0] and not self._recognised)):
            # Some schedules come from another crontab, perhaps this one.
            return 0
        short, long = sorted((line.words, stored.words), key=len)
        evidence = (
            line.words == stored.words,
            time and short in long,
            time and program,
            short in long and (program or long.endswith(short)),
            program and counts == (1, 1),
        )
        return len(evidence) - evidence.index(True) if any(evidence) else 0

    def _may_be_edit(self, line: _Job, stored: _Job) -> bool:
        if self._options.prune and stored.source and not stored.document.get("paused"):
            # It is deleted, so the result is the same in both cases.
            return False
        if self._lines[line][0].named:
            return (line.words, line.cron) == (stored.words, stored.cron)
        if line.program == stored.program or line.name == stored.name or self._rank(line, stored):
            return True
        similar = self._options.replace and SequenceMatcher(None, line.program, stored.program).ratio() > 0.6
        same_crontab = bool(stored.source) or (self._recognised and not self._known_source)
        return line.cron == stored.cron and (same_crontab or similar)

    def _step(self, line: _Job, schedule_id: str) -> ImportStep:
        entry, schedule = self._lines[line]
        stored = self._stored.get(schedule_id)
        limits = new_limit(schedule_id, self._options.run_limit)
        if stored and self._options.max_runs is None:
            limits = stored["limits"]
        try:
            schedule = _for_stage_5(with_limit(schedule, limits), entry.user, stored, self._options)
        except InvalidSchedule as error:
            return ImportStep(entry.line, schedule_id, schedule, "refuse", str(error))
        action, message = self._action(schedule, stored) if stored else ("create", "")
        if stored and action != "keep" and (files := stored.document.get("source")):
            why: str = phrase(
                "crontab.applied", "{} is now defined in {}; change it there, and run `dts apply`", schedule_id, files
            )
            return ImportStep(entry.line, schedule_id, schedule, "refuse", why)
        if line not in self._pairs and (
            why := self._doubt(line) or self._taken(line, stored) or self._twin(line, stored)
        ):
            return ImportStep(entry.line, schedule_id, schedule, "refuse", why)
        if action == "change" and stored and stored.command is None and not stored.source:
            message = phrase("crontab.replaces", "it replaces {}, which was not imported from a crontab", schedule_id)
        return ImportStep(entry.line, schedule_id, schedule, action, message)

    def _action(self, schedule: Schedule, stored: _Job) -> tuple[str, str]:
        if same_as(schedule, stored.document):
            return "keep", ""
        if self._options.replace or same_as(_without(schedule, "source"), stored.document):
            return "change", _losses(schedule, stored)
        if same_as(_without(schedule, "settings"), stored.document):
            return "keep", phrase(
                "crontab.old-import",
                "{} lacks $SHELL or the delay of RANDOM_DELAY; --replace adds it",
                stored.schedule_id,
            )
        return "differs", ""

    def _doubt(self, line: _Job) -> str:
        ids = [job.schedule_id for job in self._free if self._may_be_edit(line, job)]
        if not ids:
            return ""
        if self._lines[line][0].named:
            return phrase(
                "crontab.other-id",
                "{0} runs this job already. To give it the new id, first run `dts schedule remove {0}`",
                ids[0],
            )
        return phrase(
            "crontab.new-or-edit",
            "it may be a new job or an edit of {}. Say which in a comment above the line: `# dts-id: {}` for an "
            "edit, or an unused id for a new job. If this is another crontab, use --prefix",
            " or ".join(ids[:5]),
            ids[0].removeprefix(self._options.prefix),
        )

    def _taken(self, line: _Job, stored: _Job | None) -> str:
        """Return why not even --replace may change this schedule, or ''."""
        if stored and stored.source:
            return phrase("crontab.source-id", "the id {} {}", stored.schedule_id, _of_source(stored))
        if stored and self._other_machine(stored):
            return phrase(
                "crontab.other-machine",
                "{0} exists with other labels. For the crontab of another machine, use --prefix; to move the job, "
                "first run `dts schedule remove {0}`",
                stored.schedule_id,
            )
        if stored and self._options.source and not self._lines[line][0].named:
            return (
                f"the id {stored.schedule_id} belongs to another schedule. "
                "Use --prefix, or give the line an unused id in a comment above it: `# dts-id: NAME`"
            )
        return ""

    def _twin(self, line: _Job, stored: _Job | None) -> str:
        """Return why a new schedule may double another one, as after a forgotten --source or --prefix, or ''."""
        if stored or self._lines[line][0].named:
            return ""
        for other in self._others:
            same = (other.words, other.cron) == (line.words, line.cron)
            if other.source and (same or (other.program == line.program and not self._options.source)):
                return phrase("crontab.source-twin", "{} may be this job, and {}", other.schedule_id, _of_source(other))
            if same or (other.words == line.words and other.command and not other.source):
                return phrase(
                    "crontab.twin",
                    "{} already runs this command. If it comes from this crontab, use the --prefix of that import. "
                    "To run both, use a new --prefix",
                    other.schedule_id,
                )
        return ""

    @cached_property
    def _others(self) -> list[_Job]:
        """The schedules that don't come from this crontab, although neither their ids nor their labels show that."""
        return [
            job
            for job in self._stored.values()
            if job.schedule_id.startswith(self._options.prefix)
            and not (self._may_be_ours(job) or self._other_machine(job))
        ]


def _losses(schedule: Schedule, stored: _Job) -> str:
    """Describe what a change takes from a schedule: added fields, and the options of an earlier import."""
    try:
        old, new = schedule_from_document(stored.document).document(), schedule.document()
    except InvalidSchedule:
        return ""
    lost = [name for name in old if name not in (*new, "paused", "timezone", "jitter")]
    lost += [f"task.{name}" for name in old.get("task", ()) if name not in (*new["task"], "env", "labels")]
    notes: list[str] = []
    if lost:
        notes.append(phrase("crontab.loses-fields", "loses {} (to keep such fields, use `dts apply`)", ", ".join(lost)))
    labels = new["task"].get("labels", {})
    notes += [
        phrase("crontab.loses-label", "loses --label {}={}", name, value)
        for name, value in stored["labels"].items()
        if name not in labels
    ]
    if stored.zone != schedule.timezone:
        notes.append(phrase("crontab.changes-zone", "changes from --timezone {} to {}", stored.zone, schedule.timezone))
    if not notes:
        return ""
    joined = reduce(lambda first, second: phrase("crontab.and", "{}, and {}", first, second), notes)
    return phrase("crontab.losses", "{} {}", stored.schedule_id, joined)


def _of_source(stored: _Job) -> str:
    name = stored.source
    return phrase(
        "crontab.source",
        "belongs to the source {0}. If this is that crontab, use --source {0}; otherwise use --prefix",
        name,
    )


def _details(line: _Job, stored: _Job) -> tuple[int, ...]:
    """Return further similarities, the most important first."""
    words = set(line.words.split()) & set(stored.words.split())
    return len(words), line.zone == stored.zone, len(line["env"].items() & stored["env"].items())


def _best(scores: Mapping[_Job, tuple[int, ...]]) -> _Job | None:
    """Return the job with the highest score, or None if several have it."""
    highest = max(scores.values())
    first, *more = (candidate for candidate, score in scores.items() if score == highest)
    return None if more else first


def _marked(schedule: Schedule, options: ImportOptions) -> Schedule:
    """Add the labels and the tag of the source to the schedule's task."""
    fields = schedule.as_request()
    marks = {"labels": dict(options.labels or {}), "tags": {SOURCE: options.source} if options.source else {}}
    return Schedule.of(fields | {"task": fields["task"] | marks})


def _for_stage_5(schedule: Schedule, user: str, stored: _Job | None, options: ImportOptions) -> Schedule:
    """Add the fields of stage 5. A stored schedule keeps its own, so that a repeated import changes nothing."""
    usual = bool(stored["user"]) if stored else options.new_users
    keeps_user = usual if options.keep_users is None else options.keep_users
    new = AS_IN_CRON if options.new_wait else {}
    return with_fields_of(schedule, stored.document if stored else new, user if keeps_user else "")


def _without(schedule: Schedule, part: str) -> Schedule:
    """Return the schedule without its `source`, or without the `settings` that imports of version 0.2.0 ignored."""
    fields = schedule.as_request()
    if part == "source":
        fields["task"].pop("tags", None)
    else:
        fields.pop("jitter", None)
        fields["task"].get("env", {}).pop("SHELL", None)
    return Schedule.of(fields)

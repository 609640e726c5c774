"""Plans the import of a pasted crontab with the code of `dts schedule import`, and describes each line."""

import hashlib
import json
import re
from collections.abc import Sequence
from dataclasses import dataclass

from common.domain.errors import InvalidSchedule
from common.features.operations.declarations import Document
from common.features.queries.documents import Agents, placement_warning
from common.features.queries.overview import AGENT_LABEL
from common.features.schedules.schedule import Schedule
from common.features.schedules.summary import command_of
from common.features.schedules.timetable import ID, Timetable
from common.text.passwords import hide_passwords
from common.text.phrases import phrase
from dts_tools.crontab.agents import for_agents
from dts_tools.crontab.parsing import CrontabEntry, parse_crontab
from dts_tools.crontab.passwords import Passwords
from dts_tools.crontab.plan import ImportOptions, ImportStep, plan_import
from dts_tools.crontab.projects import ProjectLines

MOST_JOBS = 200
"""So many fit into one call of `put_schedules`."""
MOST_CHARACTERS = 60_000
ANY_MACHINE = "*"


@dataclass(frozen=True, slots=True)
class PastedCrontab:
    """The fields of the form. `system` says whether lines have a user; with None, the lines must show it."""

    text: str = ""
    timezone: str = ""
    machine: str = ""
    system: bool | None = None
    prefix: str = ""
    replace: bool = False
    not_secret: str = ""
    """The variables that only look like passwords, with blanks or commas between them."""


@dataclass(frozen=True, slots=True)
class Line:
    """A row of the preview. `action` is create, change, keep or refuse; '' for a variable that needs a note."""

    number: int
    action: str
    notes: Sequence[str]
    command: str = ""
    step: ImportStep | None = None


@dataclass(frozen=True, slots=True)
class Preview:
    """What an import would do."""

    lines: Sequence[Line]
    leftovers: Sequence[str]
    """The ids of schedules from earlier imports that belong to no line."""
    run_limit: int

    @property
    def writes(self) -> list[tuple[str, Schedule]]:
        """The schedules to store, with their ids."""
        steps = [line.step for line in self.lines if line.step and line.action in ("create", "change")]
        return [(step.schedule_id, step.schedule) for step in steps]

    @property
    def digest(self) -> str:
        """Equal for previews that do the same."""
        actions = [line.action for line in self.lines]
        documents = {schedule_id: schedule.document() for schedule_id, schedule in self.writes}
        return hashlib.sha256(json.dumps([actions, documents], sort_keys=True).encode()).hexdigest()


def preview_import(
    pasted: PastedCrontab, stored: Sequence[Document], agents: Agents, projects: Sequence[str]
) -> Preview:
    """Compare the lines with the stored schedules. The user can write to `projects`.

    Raises InvalidSchedule if the form is wrong, and NeedsProject.
    """
    _check_fields(pasted)
    named = ProjectLines(_parse(pasted), pasted.prefix, projects).named()
    labels = {} if pasted.machine == ANY_MACHINE else {AGENT_LABEL: pasted.machine}
    options = for_agents(ImportOptions(named.prefix, labels=labels, replace=pasted.replace), agents, storing=True)
    plan = plan_import(named.entries, named.own(stored), options)
    steps = {step.line: step for step in plan.steps}
    texts = pasted.text.split("\n")
    lines = []
    for entry in named.entries:
        if entry.line in steps:
            lines.append(_describe(entry, steps[entry.line], agents, pasted.not_secret.replace(",", " ").split()))
        elif entry.runs:
            lines.append(Line(entry.line, "refuse", [entry.message], hide_passwords(texts[entry.line - 1])))
        else:
            lines.append(Line(entry.line, "", [entry.message]))
    return Preview(lines, plan.unsourced, options.run_limit)


def _check_fields(pasted: PastedCrontab) -> None:
    # One error for an unknown time zone, not one for each line.
    Timetable.of({"cron": "@daily", "timezone": pasted.timezone})
    if not pasted.machine:
        raise InvalidSchedule(phrase("crontab.machine", "choose the agent that runs these lines"))
    if not re.fullmatch(ID, f"{pasted.prefix}a"):
        english = "a prefix has up to 62 letters, digits, '.', '_' and '-', and begins with a letter or digit"
        raise InvalidSchedule(phrase("crontab.prefix", english))


def _parse(pasted: PastedCrontab) -> list[CrontabEntry]:
    english = "one import can have up to {} jobs and {} characters. Paste the crontab in parts"
    too_large = phrase("crontab.too-large", english, MOST_JOBS, MOST_CHARACTERS)
    if len(pasted.text) > MOST_CHARACTERS:
        raise InvalidSchedule(too_large)
    entries = parse_crontab(pasted.text, pasted.timezone, system=pasted.system)
    jobs = sum(entry.runs for entry in entries)
    if jobs > MOST_JOBS:
        raise InvalidSchedule(too_large)
    if not jobs:
        raise InvalidSchedule(phrase("crontab.empty", "the text has no job, only comments and variables"))
    return entries


def _describe(entry: CrontabEntry, step: ImportStep, agents: Agents, not_secret: Sequence[str]) -> Line:
    command = hide_passwords(command_of(step.schedule.document()))
    if step.action == "refuse":
        return Line(entry.line, "refuse", [step.message], command, step)
    if step.action == "differs":
        english = "{} exists and is different. To change it, tick “Replace”; if this is another job, enter a prefix"
        return Line(entry.line, "refuse", [phrase("crontab.differs", english, step.schedule_id)], command, step)
    if passwords := Passwords([entry], "").unsettled(not_secret, [entry.line]):
        english = (
            "{} looks like a password. Create a job with a secret for this line; see `dts docs secrets`. "
            "If it is not confidential, enter its name under “Not passwords”"
        )
        why = [phrase("crontab.password", english, password.variable) for password in passwords]
        return Line(entry.line, "refuse", why, command, step)
    notes = [entry.notes(user_kept=bool(step.user)), step.message]
    if step.user:
        english = "it runs as {}, so the machine's agent must be root, with that user in DTS_USERS"
        notes.append(phrase("crontab.keeps-user", english, step.user))
    if step.schedule.task:
        notes.append(placement_warning(step.schedule.task, agents))
    return Line(entry.line, step.action, list(filter(None, notes)), command, step)

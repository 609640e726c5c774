"""Compares the files with the stored objects, and decides what to change in which order."""

import hashlib
import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches

from common.domain.errors import Rejected
from common.domain.tracing import caller
from common.features.operations.declarations import Document
from common.features.schedules.schedule import Schedule
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.scope import is_admin_of
from common.features.workflows.defaults import as_written
from common.service.diff import FieldChange, changed_fields
from dts_client.apply_types import Effective
from stage5_ops.automation.apply.added_needs import KEPT, with_added_needs
from stage5_ops.automation.apply.kinds import KINDS, Key, Kind, Step, Stored
from stage5_ops.automation.apply.models import Action, AppliedChange, ApplyRequest
from stage5_ops.automation.apply.reader import Definition, FileError
from stage5_ops.automation.apply.sources import Source
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.untyped import first_change_warnings
from stage5_ops.automation.projects.adoption import crossings
from stage5_ops.automation.projects.contents import some_of
from stage5_ops.base.store.jobs import jobs_named_in

NEW = "0"
"""The revision of an object that must not exist yet."""


@dataclass(frozen=True, slots=True)
class Change:
    """A step, and how to show it."""

    step: Step
    action: Action
    fields: list[FieldChange]
    related: frozenset[str]
    """Its own id, and those of the jobs that it names before or after the change."""
    definition: Definition | None = None
    stays_trusted: bool = False
    """Whether it is trusted, and only its source changes."""

    @property
    def pauses(self) -> bool:
        """Whether it pauses a schedule, or takes a job's own schedule away."""
        new = {field["field"]: field["new"] for field in self.fields}
        times = [new[name] for name in ("schedule.cron", "schedule.every") if name in new]
        loses_schedule = self.action == "change" and bool(times) and not any(times)
        return loses_schedule or bool(new.get("paused") or new.get("schedule.paused"))

    @property
    def stops_runs(self) -> bool:
        """Whether it deletes or pauses a job or a schedule."""
        return self.step["kind"] in ("job", "schedule") and (self.action == "delete" or self.pauses)

    def document(self) -> AppliedChange:
        file, line = (self.definition.file.name, self.definition.line) if self.definition else (None, None)
        kind, object_id = self.step["kind"], self.step["id"]
        return AppliedChange(kind=kind, id=object_id, action=self.action, file=file, line=line, fields=self.fields)


@dataclass
class Plan:
    """The changes that make the store equal to the files. With `errors`, none may be made."""

    changes: list[Change] = field(default_factory=list)
    unchanged: int = 0
    leftovers: list[str] = field(default_factory=list)
    removed: list[Key] = field(default_factory=list)
    """The stored objects of this source that its files no longer have, whether or not the plan deletes them."""
    need_admin: list[Definition] = field(default_factory=list)
    """The definitions that are untrusted afterwards, unless the caller is their admin. Some are unchanged."""
    warnings: list[str] = field(default_factory=list)
    errors: list[FileError] = field(default_factory=list)
    effective: dict[str, Effective] = field(default_factory=dict)

    @property
    def steps(self) -> list[Step]:
        return [change.step for change in self.changes]

    def related_steps(self, size: int) -> Iterator[list[Step]]:
        """Yield all steps in batches of about `size`. Steps that refer to the same job are in the same batch."""
        by_id: dict[str, list[Change]] = {}
        for change in self.changes:
            for name in change.related:
                by_id.setdefault(name, []).append(change)
        batch: dict[Key, Step] = {}
        while by_id:
            names = [next(iter(by_id))]
            while names:
                for change in by_id.pop(names.pop(), ()):
                    batch[change.step["kind"], change.step["id"]] = change.step
                    names += change.related
            if len(batch) >= size or not by_id:
                yield list(batch.values())
                batch = {}

    def digest(self) -> str:
        """Return a hash that is the same as long as the changes and the revisions that they replace are."""
        steps = [{name: value for name, value in step.items() if name != "commit"} for step in self.steps]
        return hashlib.blake2b(json.dumps(steps).encode(), digest_size=16).hexdigest()


def make_plan(
    request: ApplyRequest, wanted: Mapping[Key, Definition], stored: Mapping[Key, Stored], doubtful: Collection[str]
) -> Plan:
    """Return the plan. `doubtful` are the ids that a file with errors may define."""
    plan, source = Plan(), Source.of(request)
    stored = {key: old for key, old in stored.items() if not old.get("foreign")}
    for key, definition in wanted.items():
        if definition.model is None:
            continue
        old = stored.get(key)
        if old and definition.kind.has_source and not source.owns(old["source"]) and not request.take_over:
            plan.errors.append(definition.error(_foreign(old), definition.line))
        try:
            _compare(plan, definition, old, source.mark(definition.file))
        except Rejected as error:
            plan.errors.append(definition.error(str(error)))
    renamed = _remove_former_jobs(plan, request, wanted, stored)
    gone = [
        old
        for key, old in stored.items()
        if key not in wanted and key not in renamed and key[1] not in doubtful and source.owns(old["source"])
    ]
    plan.errors += _misspelled_former_jobs(wanted, stored, gone)
    plan.removed = [(old["kind"], old["id"]) for old in gone]
    gone = _in_projects_of_files(plan, gone, wanted)
    if request.prune:
        plan.changes += map(_deletion, gone)
    else:
        plan.leftovers = [f"{old['kind']} {old['id']}" for old in gone]
    _fill_new_projects(plan)
    _rank_by_names(plan.steps, stored)
    plan.changes.sort(key=lambda change: (change.step["rank"], change.step["kind"], change.step["id"]))
    return plan


def _remove_former_jobs(
    plan: Plan, request: ApplyRequest, wanted: Mapping[Key, Definition], stored: Mapping[Key, Stored]
) -> set[Key]:
    """Add the deletion of each job that another one names in `formerly`, also without --prune. Returns those jobs."""
    named: dict[Key, str] = {}
    for definition in wanted.values():
        former = definition.model.formerly if isinstance(definition.model, Job) else None
        if not former or former == definition.id:
            continue
        key = "job", former
        old = stored.get(key)
        if key in wanted:
            plan.errors.append(definition.error(f"formerly: the files still define the job {former}; remove it there"))
        elif key in named:
            plan.errors.append(definition.error(f"formerly: {named[key]} names {former} too; only one can replace it"))
        elif old and not (Source.of(request).owns(old["source"]) or request.take_over):
            owner = f"belongs to the source {old['source']}" if old["source"] else "was not made by `dts apply`"
            plan.errors.append(definition.error(f"formerly: the job {former} {owner}. To replace it, add --take-over"))
        elif old:
            deletion = _deletion(old)
            deletion.step["renamedTo"] = definition.id
            plan.changes.append(deletion)
        named[key] = definition.id
    return set(named)


def _misspelled_former_jobs(
    wanted: Mapping[Key, Definition], stored: Mapping[Key, Stored], gone: Sequence[Stored]
) -> Iterator[FileError]:
    """Yield an error for each new job whose `formerly` names no job, but resembles one that has left the files."""
    gone_jobs = [old["id"] for old in gone if old["kind"] == "job"]
    for key, definition in wanted.items():
        former = definition.model.formerly if isinstance(definition.model, Job) else None
        is_unknown = key not in stored and ("job", former) not in stored
        if former and is_unknown and (similar := get_close_matches(former, gone_jobs, n=1, cutoff=0.8)):
            yield definition.error(
                f"formerly: there is no job {former}. If you mean {similar[0]}, write that. "
                f"Otherwise first run `dts job remove {similar[0]}`"
            )


def _in_projects_of_files(plan: Plan, gone: list[Stored], wanted: Mapping[Key, Definition]) -> list[Stored]:
    """Leave out the objects of the projects that the files don't mention. Their teams probably have the files now."""
    known = {name.partition("-")[0] for _, name in wanted if "-" in name} | {""}
    # A project with settings does not count, because its quotas stay behind when its team takes the files.
    known |= {
        name
        for (kind, name), file in wanted.items()
        if kind == "project" and file.model and file.model.model_fields_set <= {"project_id"}
    }
    for project in sorted({old.get("project", "") for old in gone} - known):
        names = some_of([f"{old['kind']} {old['id']}" for old in gone if old.get("project") == project])
        plan.warnings.append(
            f"the files have no definition of the project {project}, so --prune keeps {names}. Its team can apply "
            f"its own files with --take-over. To prune there too, apply a file with only `projectId: {project}`"
        )
    return [old for old in gone if old.get("project", "") in known]


def _fill_new_projects(plan: Plan) -> None:
    """Check the borders of new projects, and list their bundles. The other checks know only the stored projects."""
    for new in (
        change.step for change in plan.changes if (change.step["kind"], change.action) == ("project", "create")
    ):
        own = [step["definition"] for step in plan.steps if step["id"].startswith(f"{new['id']}-")]
        new["bundles"] = sorted(set(re.findall(r'"files": "(sha256:\w+)"', json.dumps(own))))
        for definition in (change.definition for change in plan.changes):
            if definition and isinstance(definition.model, Job | Schedule):
                plan.errors += map(definition.error, crossings(new["id"], definition.id, definition.model))


def _rank_by_names(steps: list[Step], stored: Mapping[Key, Stored]) -> None:
    """Refine the ranks, so that a job is stored after those that it names, and deleted before them."""
    named = {
        step["id"]: related_ids(step["id"], step["definition"] or stored["job", step["id"]]["definition"])
        for step in steps
        if step["kind"] == "job"
    }
    for step in steps:
        # A job reaches more jobs than any that it names.
        reach = len(paths_from(step["id"], lambda one: named.keys() & named[one])) if step["kind"] == "job" else 0
        step["rank"] = step["rank"] * (len(named) + 1) + (reach if step["definition"] else -reach)


def _compare(plan: Plan, definition: Definition, old: Stored | None, mark: str) -> None:
    kind = definition.kind
    before = old["definition"] if old else {}
    after = kind.document(definition.model, before)
    plan.warnings += definition.warnings(before)
    fields = _differences(kind, before, after)
    is_trusted = bool(old and (old.get("trusted") or old.get("trustedByOthers")))
    # A file that nobody has edited must not cost a job its trust, or be refused because the job is protected.
    loses_trust = old and fields and is_trusted and not is_admin_of(old.get("project", DEFAULT_PROJECT))
    if loses_trust and not _differences(kind, before, with_added_needs(definition.model, after)):
        after, fields = before, []
        plan.warnings.append(f"{definition.name}: {KEPT}")
    stays_trusted = is_trusted and not fields
    if not stays_trusted:
        plan.need_admin.append(definition)
    if old and fields and not old.get("typed", True) and isinstance(definition.model, Job):
        plan.warnings += [f"job {definition.id}: {text}" for text in first_change_warnings(definition.model)]
    if old and kind.has_source and old["source"] != mark:
        fields.append({"field": "source", "old": old["source"] or None, "new": mark})
    if old and not fields and not old.get("trusted", True) and caller.get().admin:
        fields.append({"field": "trusted", "old": False, "new": True})
    # A new calendar may have nothing but defaults.
    if old and not fields:
        plan.unchanged += 1
        return
    step = Step(
        kind=kind.name,
        id=definition.id,
        revision=old["revision"] if old else NEW,
        source=mark,
        definition=after,
        rank=kind.ranks(after)[0],
    )
    if definition.file.commit:
        step["commit"] = definition.file.commit
    related = related_ids(definition.id, before, after)
    plan.changes.append(Change(step, "change" if old else "create", fields, related, definition, stays_trusted))


def _differences(kind: Kind, before: Document, after: Document) -> list[FieldChange]:
    before = as_written(before)
    after = as_written(after)
    return changed_fields(kind.compared(before, after), kind.compared(after, before))


def _deletion(old: Stored) -> Change:
    _, rank = KINDS[old["kind"]].ranks(old["definition"])
    step = Step(
        kind=old["kind"], id=old["id"], revision=old["revision"], source=old["source"], definition=None, rank=rank
    )
    return Change(step, "delete", [], related_ids(old["id"], old["definition"]))


def related_ids(object_id: str, *definitions: Document) -> frozenset[str]:
    """Return the id of an object, and those of the jobs that its definitions name."""
    text = json.dumps(definitions)
    return frozenset({object_id, *jobs_named_in(text), *re.findall(r'"formerly": "([^"]+)"', text)})


def _foreign(old: Stored) -> str:
    owner = f"belongs to the source {old['source']}" if old["source"] else "was not made by `dts apply`"
    return f"it exists already, and {owner}. Choose another id or, to manage it from this file, add --take-over"

"""Writes the downloaded file. Its first lines say how to apply it, and what it lacks."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from common.features.notifications.receivers import list_receivers, secrets_of_receivers
from common.features.operations.declarations import Document
from common.features.workflows.defaults import as_written
from common.text.yaml_files import MAX_FILE, yaml_text
from stage5_ops.automation.apply.kinds import Stored
from stage5_ops.automation.jobs.console.definition import file_fields
from stage5_ops.console.catalogue import Catalogue

LACKS = ("projects", "jobs", "calendars", "secrets", "files", "headers", "pauses")
"""The kinds of things that definitions need, but that the file does not have."""


def file_text(found: Sequence[Stored], missing: Sequence[str], paused: set[str], words: Catalogue) -> str:
    """Return the definitions as YAML. `missing` are the ids of those that were asked for, but can't be read."""
    definitions = yaml_text(map(_fields, found))
    notes = [words("download.how", n=len(found))]
    if missing:
        notes.append(words("download.missing", names=_listed(missing)))
    if sources := {stored["source"].partition("//")[0] for stored in found if stored["source"]}:
        notes.append(words("download.sources", names=_listed(sources)))
    if lacking := _lacking(found, paused):
        notes += ["", words("download.elsewhere")]
        notes += [f"- {words(f'download.lacks.{kind}', names=_listed(names))}" for kind, names in lacking.items()]
    if len((_comment(notes) + definitions).encode()) > MAX_FILE:
        notes.insert(0, words("download.too-large"))
    return _comment(notes) + definitions


def _fields(stored: Stored) -> Document:
    if stored["kind"] == "job":
        return file_fields({"jobId": stored["id"], **stored["definition"]})
    # UTC is not stored. Without it, applying the file in another zone would warn.
    return {"scheduleId": stored["id"], "timezone": "UTC", **as_written(stored["definition"])}


def _lacking(found: Sequence[Stored], paused: set[str]) -> dict[str, set[str]]:
    lacking: dict[str, set[str]] = {kind: set() for kind in LACKS}
    for stored in found:
        for kind, name in _needs(stored["id"], stored["definition"]):
            lacking[kind].add(name)
        if "project" in stored:
            lacking["projects"].add(stored["project"])
        if stored["id"] in paused:
            lacking["pauses"].add(stored["id"])
    lacking["jobs"] -= {stored["id"] for stored in found if stored["kind"] == "job"}
    return {kind: names for kind, names in lacking.items() if names}


def _needs(owner: str, part: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each thing that a part of a definition needs. Some are named by their `owner`."""
    for field, kind in (("job", "jobs"), ("calendar", "calendars"), ("secret", "secrets")):
        if part.get(field):
            yield kind, part[field]
    notify = part.get("notify")
    for name in (
        *part.get("secrets", {}).values(),
        *part.get("secretFiles", {}).values(),
        *secrets_of_receivers(notify),
    ):
        yield "secrets", name
    if part.get("files"):
        yield "files", owner
    if any(receiver.get("headers") for receiver in list_receivers(notify)):
        yield "headers", owner
    inner = [part[field] for field in ("task", "workflow", "schedule", "after", "hook") if part.get(field)]
    for inner_part in (*inner, *part.get("tasks", {}).values()):
        yield from _needs(owner, inner_part)


def _listed(names: Iterable[str]) -> str:
    # Users name their sources, and a line break in a name would end the comment.
    return ", ".join(name if name.isprintable() else ascii(name) for name in sorted(names))


def _comment(notes: Sequence[str]) -> str:
    return "".join(f"# {line}".rstrip() + "\n" for line in "\n".join(notes).splitlines())

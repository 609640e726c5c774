"""Reads the definitions in files, and collects all their errors."""

import re
from base64 import b64decode
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from pydantic.alias_generators import to_snake

from common.domain.errors import BadText, Rejected
from common.domain.parsing.coercion import EXTENSION
from common.domain.task import TaskSpec
from common.features.admission.field_mistakes import fastest_rates, slower_rates
from common.features.admission.http_numbers import changed_numbers
from common.features.admission.mistake import Mistake, Path
from common.features.notifications.headers import hide_headers
from common.features.notifications.urls import hide_urls
from common.features.schedules.schedule import Schedule
from common.features.stage5.teams.advice import name_warnings
from common.features.stage5.teams.projects import project_of_name
from common.features.workflows.function_names import tasks_by_path
from common.text.decoding import decode_text, trimmed
from common.text.phrases import find_phrase, id_of, values_of
from common.text.syntax.values import BadSyntax, LocatedMapping, line_of, to_plain, without_keys
from common.text.syntax.yaml_reader import parse_yaml
from common.text.yaml_files import parse_typed_documents
from dts_client.apply_types import Selection
from stage5_ops.automation.apply.kinds import KINDS, Key, Kind
from stage5_ops.automation.apply.models import AppliedFile
from stage5_ops.automation.apply.selections import with_sent_bundles
from stage5_ops.automation.jobs.assumptions import empty_timeouts
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job
from stage5_ops.base.hidden_passwords import without_passwords

_IDS = " or ".join(f"`{kind.id_field}`" for kind in KINDS.values() if kind.has_source)
_OF_ANSWERS = frozenset({"nextCursor", "total", "failing", "$schema"})
"""Keys beside a list of definitions that have no meaning here."""
_READABLE = (
    "its file is sent with `files`, so every viewer could read its passwords, or the URLs and headers of its `notify`. "
    "Keep them in secrets, or leave the file out with the entry '!**/{}'"
)
_IF_DATA = "(if this file is a job's data, end its name with .data.yaml or .data.json)"
_NOTHING = "no .yaml, .yml or .json file has a definition; check the path. Even --prune refuses to delete everything"


@dataclass(frozen=True, slots=True)
class FileError:
    """An error and its location. `file` is None if it is about a stored object, or about all files."""

    file: str | None
    line: int | None
    message: str


@dataclass(frozen=True, slots=True)
class Definition:
    """An object as a file describes it."""

    kind: Kind
    id: str
    model: Any
    """None if it is invalid."""
    file: AppliedFile
    values: Mapping[str, Any]
    line: int | None
    unsent: Sequence[Selection] = ()

    def error(self, message: str, line: int | None = None) -> FileError:
        """Return an error about it. A message that starts with a field, like `task.cwd: ...`, gets that line."""
        field = re.match(r"'?([\w.-]+)", message)
        line = line or line_of(self.values, tuple(field[1].split(".")) if field else ()) or self.line
        return FileError(self.file.name, line, f"{self.kind.name} {self.id[:100]}: {message}")

    def tasks(self) -> dict[Path, TaskSpec]:
        if not isinstance(self.model, Job | Schedule):
            return {}
        return tasks_by_path(self.model.task, self.model.workflow)

    def mistakes(self) -> list[Mistake]:
        if not isinstance(self.model, Job | Schedule):
            return []
        return [*mistakes_in(self.model), *empty_timeouts(self.model, self.values), *changed_numbers(self.values)]

    @property
    def name(self) -> str:
        """Its kind and id, like `job report`."""
        return f"{self.kind.name} {self.id}"

    def warning(self, mistake: Mistake) -> str:
        """Return the message of a mistake with its file and line."""
        line = mistake.line(self.values, self.file.text or "") or self.line or 1
        return f"{self.file.name}:{line}: {self.name}: {mistake.message}"

    def refusal(self, mistake: Mistake) -> FileError:
        """Return a mistake as an error with its file and line."""
        return self.error(mistake.message, mistake.line(self.values, self.file.text or ""))

    def warnings(self, old: dict[str, Any]) -> list[str]:
        """Return the warnings about a valid one that replaces the definition `old`."""
        return [f"{self.name}: {text}" for text in self.kind.warnings(self.model, old)]


def read_files(files: Sequence[AppliedFile]) -> tuple[dict[Key, Definition], list[FileError]]:
    """Return the definitions, also invalid ones, and all errors."""
    found: dict[Key, Definition] = {}
    errors: list[FileError] = []
    for file in files:
        for item in _read(file):
            if isinstance(item, FileError):
                errors.append(replace(item, message=f"{item.message} {_IF_DATA}") if file.bundled else item)
            elif (first := found.setdefault((item.kind.name, item.id), item)) is not item:
                location = f"{first.file.name}:{first.line}" if first.line else first.file.name
                errors.append(item.error(f"it is also defined in {location}; rename or remove one", item.line))
    if not found and not errors:
        errors.append(FileError(None, None, _NOTHING))
    return found, errors


def similar_names(keys: Collection[Key], stored_projects: Sequence[str] = ()) -> list[str]:
    """Return the warnings about jobs and schedules whose names resemble a stored project, or one of the files."""
    projects = {*stored_projects, *(name for kind, name in keys if kind == "project")}
    named = [(kind, name) for kind, name in keys if kind in ("job", "schedule")]
    return [f"{kind} {name}: {text}" for kind, name in named for text in name_warnings(name, projects)]


def rate_conflicts(definitions: Mapping[Key, Definition], stored_projects: Sequence[str]) -> Iterator[str]:
    """Yield a warning for each rate whose key has a faster one in another definition of the same project."""
    projects = {*stored_projects, *(name for kind, name in definitions if kind == "project")}
    by_project: dict[str, list[Definition]] = {}
    for definition in definitions.values():
        by_project.setdefault(project_of_name(definition.id, projects), []).append(definition)
    for members in by_project.values():
        fastest = fastest_rates(task for definition in members for task in definition.tasks().values())
        for definition in members:
            tasks = definition.tasks()
            # These are among the definition's own mistakes.
            reported = {mistake.path for mistake in slower_rates(tasks, fastest_rates(tasks.values()))}
            for mistake in slower_rates(tasks, fastest):
                if mistake.path not in reported:
                    yield definition.warning(mistake)


def _read(file: AppliedFile) -> Iterator[Definition | FileError]:
    try:
        text = file.text if file.text is not None else decode_text(b64decode(file.base64 or ""), "it")
        documents = parse_typed_documents(text, "it", BadText)
    except BadText as error:
        if location := find_phrase(str(error), "syntax.line", "syntax.column"):
            yield FileError(file.name, location.values[0], str(error).replace(f": line {location.values[0]}", "", 1))
        else:
            yield FileError(file.name, error.line, str(error))
    except ValueError:
        yield FileError(file.name, None, "base64: it is not valid base64")
    else:
        yield from _each(file, _located(documents, text), None)


def _each(file: AppliedFile, documents: list[Any], kind: Kind | None) -> Iterator[Definition | FileError]:
    """A document is a definition, a list of them, or has lists like `jobs`. Those may also map ids to definitions."""
    for document in documents:
        if isinstance(document, list):
            yield from _each(file, document, kind)
        elif not isinstance(document, dict):
            yield FileError(file.name, None, f"it has a value that is not a definition; write fields like {_IDS}")
        elif kind is None and any(candidate.plural in document for candidate in KINDS.values()):
            yield from _listed(file, document)
        elif not all(key.startswith(EXTENSION) or key == "$schema" for key in document):
            yield from _definition(file, document, kind)


def _listed(file: AppliedFile, document: Mapping[str, Any]) -> Iterator[Definition | FileError]:
    kinds = {kind.plural: kind for kind in KINDS.values()}
    for key, listed in document.items():
        line = line_of(document, (key,)) or None
        if key not in kinds:
            if key not in _OF_ANSWERS and not key.startswith(EXTENSION):
                advice = "write it in each definition or, if it only holds anchors, start its name with x-"
                yield FileError(file.name, line, f"{key[:50]!r} beside the list would have no effect; {advice}")
        elif not isinstance(listed, dict):
            yield from _each(file, [] if to_plain(listed) is None else [listed], kinds[key])
        else:
            for name, fields in listed.items():
                line = line_of(listed, (name,)) or None
                if isinstance(fields, dict):
                    yield from _definition(file, fields, kinds[key], (name, line))
                else:
                    yield FileError(file.name, line, f"{name[:50]!r} is not a definition; indent its fields below it")


def _definition(
    file: AppliedFile, values: Mapping[str, Any], kind: Kind | None, key: tuple[str, int | None] | None = None
) -> Iterator[Definition | FileError]:
    """`key` is its id and line in a mapping of definitions."""
    line = key[1] if key else line_of(values, (next(iter(values)),)) or None
    # Files for `dts schedule apply` may call it `id`.
    kind = kind or next((candidate for candidate in KINDS.values() if _ids(candidate) & values.keys() - {"id"}), None)
    kind = kind or (KINDS["schedule"] if "id" in values and values.keys() & {"cron", "every"} else None)
    given = [values[name] for name in _ids(kind) if to_plain(values.get(name)) is not None] if kind else []
    ids = {trimmed(str(given_id)) for given_id in [*given, *(key[:1] if key else ())]}
    if kind is None or len(ids) != 1:
        missing = f"this definition has no {f'`{kind.id_field}`' if kind else _IDS}; add one"
        other = "" if kind else ". If the file is not for dts, move it out of the folder"
        yield FileError(
            file.name, line, "this definition has two different ids; remove one" if ids else missing + other
        )
        return
    # In a file that a person wrote, fields like `missed: skip` are mistakes that must not be ignored.
    ignored = kind.response_fields if "revision" in values else frozenset()
    (object_id,), model, problem = ids, None, ""
    fields, unsent = with_sent_bundles(values, file)
    try:
        model = kind.parse(object_id, without_keys(fields, _ids(kind) | ignored | {"$schema"}))
    except Rejected as error:
        problem = str(error)
    definition = Definition(kind, object_id, model, file, values, line, unsent)
    yield definition
    yield from _errors(definition, problem) if problem else ()
    if file.readable and model and _has_hidden_values(model.document()):
        yield definition.error(_READABLE.format(re.split(r"[/\\]", file.name)[-1]))


def _has_hidden_values(document: Mapping[str, Any]) -> bool:
    return bool(without_passwords(hide_urls(hide_headers(document))) != document)


def _errors(definition: Definition, problem: str) -> Iterator[FileError]:
    """Yield an error for each line of the file that the problem names."""
    if id_of(problem) == "document.line":
        yield definition.error(*values_of(problem))
    elif id_of(problem) == "noted" and find_phrase(problem, "document.line"):
        for part in values_of(problem):
            yield from _errors(definition, part)
    else:
        yield definition.error(problem)


def _ids(kind: Kind) -> frozenset[str]:
    return frozenset({kind.id_field, to_snake(kind.id_field), "id"})


def _located(documents: list[Any], text: str) -> list[Any]:
    """Add lines to a JSON document. Its parser knows none, but nearly all JSON is also YAML."""
    if len(documents) == 1 and not isinstance(documents[0], LocatedMapping) and re.match(r"\W*[{\[]", text[:100]):
        with suppress(BadSyntax, ValueError):
            # Escapes differ, and matter only in values.
            twin = parse_yaml(re.sub(r"\\.|[^\n -~]", " ", text))
            return [_with_lines(documents[0], twin[0] if twin else None)]
    return documents


def _with_lines(value: Any, twin: Any) -> Any:
    if isinstance(value, list) and isinstance(twin, list):
        return [_with_lines(item, other) for item, other in zip(value, twin, strict=True)]
    if type(value) is not dict or not isinstance(twin, LocatedMapping):
        return value
    found = LocatedMapping()
    found.update((key, _with_lines(item, twin.get(key))) for key, item in value.items())
    found.lines = twin.lines
    return found

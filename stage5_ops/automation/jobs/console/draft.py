"""Reads the text of a job that somebody is writing, and finds the lines of its errors and warnings."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from common.domain.errors import InvalidJob
from common.features.admission.http_numbers import changed_numbers
from common.features.admission.refusal import refuse
from common.features.stage5.jobs.parameter_values import with_stored_words
from common.text.phrases import find_phrase, id_of, phrase, values_of
from common.text.syntax.values import line_of
from common.text.yaml_files import parse_typed_documents
from stage5_ops.automation.jobs.assumptions import empty_timeouts
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job
from stage5_ops.console.catalogue import Catalogue

NEW = "0"
"""The revision of a job that must not exist yet."""


@dataclass(frozen=True, slots=True)
class Finding:
    """An error or a warning. Its line is 0 if it is about the whole job."""

    message: str
    line: int = 0
    is_warning: bool = False
    field: str = ""
    """In a form, the names that its field may have. Without one, it is about a whole section."""


@dataclass(frozen=True)
class Draft:
    """A job in YAML. `job_id` is '' for a new job; `revision` is the one that the text replaces."""

    text: str
    job_id: str = ""
    revision: str = NEW

    @cached_property
    def _values(self) -> Mapping[str, Any]:
        documents = parse_typed_documents(self.text, "the text", InvalidJob)
        values = documents[0] if len(documents) == 1 and isinstance(documents[0], dict) else {}
        _replace_day_words(values)
        return values

    def parse(self, words: Catalogue) -> tuple[str, Job]:
        """Return the id and the job. Raises InvalidJob."""
        job = Job.of(self._values) if self._values else None
        if not job or not (job_id := job.job_id or self.job_id):
            raise InvalidJob(words("jobs.one-job"))
        if self.job_id not in ("", job_id):
            raise InvalidJob(about_id(words("jobs.other-id", id=self.job_id)))
        # The server gets only the model, which no longer shows how these values were written.
        refuse((*empty_timeouts(job, self._values), *changed_numbers(self._values)), InvalidJob)
        return job_id, job

    def line(self, path: str) -> int:
        """Return the line of a field like `task.content`, or of the nearest field around it, or 0."""
        with suppress(InvalidJob):
            return line_of(self._values, tuple(path.split(".")))
        return 0

    @cached_property
    def _mistake_lines(self) -> dict[str, int]:
        """The line of each mistake by its message. It can be inside a script."""
        with suppress(InvalidJob):
            mistakes = mistakes_in(Job.of(self._values))
            return {mistake.message: mistake.line(self._values, self.text) for mistake in mistakes}
        return {}

    def errors(self, message: str) -> Iterator[Finding]:
        """Split the message that refused this text into its errors."""
        if id_of(message) == "noted":
            for part in values_of(message):
                yield from self.errors(part)
        elif id_of(message) == "document.line":
            yield Finding(*values_of(message))
        elif syntax := find_phrase(message, "syntax.error"):
            place, advice = syntax.values
            yield Finding(advice, min(place.values[0], self.text.count("\n") + 1))
        elif line := self._mistake_lines.get(message):
            yield Finding(message, line)
        else:
            # Checks that don't have the text begin their message with the field, some after the job's id.
            yield Finding(message, max(map(self.line, message.split(": ")[:3])))

    def warnings(self, job: Job) -> list[Finding]:
        """Return the advice for the job that `parse` returned, and the mistakes of one that is stored already."""
        return [
            Finding(mistake.message, mistake.line(self._values, self.text), is_warning=True)
            for mistake in mistakes_in(job)
        ]


def _replace_day_words(job: dict[str, Any]) -> None:
    """Replace words like 昨天 in the dates of an unchecked job, in place. A copy would lose its lines."""
    given = [_mapping_at(_mapping_at(job, starter), "params") for starter in ("schedule", "after")]
    parameters = _mapping_at(job, "params")
    for name in parameters:
        parameter = _mapping_at(parameters, name)
        if "default" in parameter:
            parameter["default"] = with_stored_words(parameter, parameter["default"])
        for values in given:
            if name in values:
                values[name] = with_stored_words(parameter, values[name])


def _mapping_at(values: Mapping[str, Any], name: str) -> dict[str, Any]:
    value = values.get(name)
    return value if isinstance(value, dict) else {}


def about_id(message: str) -> str:
    """Return the message as an error of the field `jobId`."""
    return phrase("in-field", "{}: {}", "jobId", message)

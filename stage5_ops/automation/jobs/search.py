"""Searches the definitions of jobs and schedules.

A match would confirm a guess at a hidden value, so a search gets only the text that its caller may read.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress

from common.domain.batches import batches
from common.features.notifications.headers import hide_headers
from common.features.notifications.urls import hide_urls
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.store import StoredJob
from stage5_ops.base.hidden_passwords import without_passwords
from stage5_ops.base.store.jobs import JobHash, read_jobs

BATCH = 200
EXCERPT = 160
BEFORE_MATCH = 20
"""How many characters an excerpt keeps before the match. A narrow column must still show that."""

UrlProjects = Sequence[str] | None
"""The projects in which the caller may read passwords, and the URLs of receivers. None stands for all."""


class DefinitionTexts:
    """Definitions as lines like `content: ./report`, without hidden values. Use it for one call."""

    def __init__(self, store: TaskStore, urls_of: UrlProjects) -> None:
        self._store = store
        self._names = Names(store)
        self._urls_of = urls_of

    def of_jobs(self, job_ids: Sequence[str]) -> Iterator[tuple[str, str]]:
        """Yield the id and the text of each job. Raises Unavailable."""
        for batch in batches(job_ids, BATCH):
            jobs = read_jobs(self._store, batch, JobHash.spec_json, strict=False)
            for job_id, job in zip(batch, jobs, strict=True):
                yield job_id, self.text(job_id, job.spec_json)

    def text(self, name: str, spec_json: str) -> str:
        """Return the text of a job or schedule. Its first line is the id; a damaged definition has no others."""
        lines = [name]
        # Validating thousands of definitions would take much longer than the search.
        with suppress(ValueError, TypeError, AttributeError, RecursionError):
            definition = json.loads(spec_json)
            if '"notify"' in spec_json:
                definition = hide_headers(definition)
            if self._urls_of is not None and self._names.project(name) not in self._urls_of:
                definition = without_passwords(hide_urls(definition))
            for field, value in definition.items():
                _add_lines(lines, field, value)
        return "\n".join(lines)


def summary_text(job: StoredJob) -> str:
    """Return the id, title and description of a job, which also runners may read."""
    return f"{job.job_id}\n{job.title}\n{job.summary.get('description', '')}"


def missing_words(text: str, words: Sequence[str]) -> list[str]:
    """Return those of the casefolded words that the text does not contain."""
    folded = text.casefold()
    return [word for word in words if word not in folded]


def matching_jobs(jobs: Sequence[StoredJob], words: Sequence[str], texts: DefinitionTexts | None) -> dict[str, str]:
    """Return the ids of the jobs with all the words, each with its matching line; '' if the summary has all words.

    Without `texts`, only summaries are searched.
    """
    if not words:
        return {job.job_id: "" for job in jobs}
    missing = {job.job_id: missing_words(summary_text(job), words) for job in jobs}
    found = {job_id: "" for job_id, rest in missing.items() if not rest}
    if texts:
        for job_id, text in texts.of_jobs([job_id for job_id in missing if job_id not in found]):
            if line := matching_line(text, missing[job_id]):
                found[job_id] = line
    return found


def matching_line(text: str, words: Sequence[str]) -> str | None:
    """Return the line with the first of the casefolded words, shortened around it; None if the text lacks a word."""
    if missing_words(text, words):
        return None
    line = next(line.strip() for line in text.splitlines() if words[0] in line.casefold())
    start = line.casefold().find(words[0]) - BEFORE_MATCH
    return "…" + line[start : start + EXCERPT] if start > 0 else line[:EXCERPT]


def _add_lines(lines: list[str], field: str, value: object) -> None:
    if isinstance(value, str):
        lines.append(f"{field}: {value}")
    elif isinstance(value, dict):
        lines.append(f"{field}:")
        for name, item in value.items():
            _add_lines(lines, name, item)
    elif not isinstance(value, list):
        lines.append(f"{field}: {json.dumps(value)}")
    elif all(isinstance(item, str) for item in value):
        # On one line, so that `-h db` also finds a command that is written as a list.
        lines.append(f"{field}: {' '.join(value)}")
    else:
        for item in value:
            _add_lines(lines, field, item)

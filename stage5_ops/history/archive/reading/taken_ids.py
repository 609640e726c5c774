"""Keeps a project from taking the id of another project's archived run, which would hide that run."""

import time
from collections.abc import Mapping
from contextlib import suppress

from common.domain.errors import CorruptTask
from common.domain.ids import first_id_at
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.stored_run import StoredRun
from common.features.upgrades.versions import PROJECTS
from common.store.tasks import TaskStore
from stage5_ops.history.archive.reading.source import ArchiveSource, ArchiveUnavailable

RECENT = 60.0
"""For so many seconds, a generated id counts as new, and a store without projects is not asked again."""


class TakenIds:
    """Thread-safe. Raises Unavailable, but not for the archive: an outage of the archive stops no submission."""

    def __init__(self, store: TaskStore, source: ArchiveSource) -> None:
        self._store, self._source = store, source
        self._has_projects, self._next_look = False, 0.0

    def foreign(self, projects: Mapping[str, str], *, workflows: bool = False) -> set[str]:
        """Return the ids that the archive has for another project. `projects` has the project of each new id."""
        first, last = first_id_at(time.time() - RECENT), first_id_at(time.time() + RECENT)
        ids = [run_id for run_id in projects if not first <= run_id <= last]
        self._has_projects |= not {"", DEFAULT_PROJECT}.issuperset(projects.values())
        if not (ids and self._uses_projects() and self._source.border()):
            return set()
        found: Mapping[str, StoredRun] = {}
        with suppress(ArchiveUnavailable, CorruptTask):
            if workflows:
                rows = self._source.ask(lambda database: database.workflows(ids))
                found = {run_id: row.stored for run_id, row in rows.items()}
            else:
                found = {run_id: StoredRun(row.fields) for run_id, row in self._source.newest(ids).items()}
        return {run_id for run_id, run in found.items() if run.project != (projects[run_id] or DEFAULT_PROJECT)}

    def _uses_projects(self) -> bool:
        if not self._has_projects and time.monotonic() >= self._next_look:
            self._has_projects = PROJECTS in self._store.used_features()
            self._next_look = time.monotonic() + RECENT
        return self._has_projects

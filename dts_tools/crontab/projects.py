"""Keeps the import of a crontab within the project of its lines."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_of_name
from common.features.stage5.teams.scope import only_project
from dts_tools.crontab.parsing import CrontabEntry


@dataclass(frozen=True)
class ProjectLines:
    """The lines of a crontab, the prefix of their ids, and the projects that the caller can write to."""

    entries: Sequence[CrontabEntry]
    prefix: str
    projects: Sequence[str]

    def named(self) -> ProjectLines:
        """Return the lines with the prefix of the caller's project, if they need it. Raises NeedsProject."""
        if DEFAULT_PROJECT in self.projects or DEFAULT_PROJECT not in self._owners():
            return self
        own = f"{only_project(self.projects)}-"
        ids = self._ids()
        # An id that has the prefix does not get it twice, unless it would then be the id of another line.
        bare = {name: name.removeprefix(own) for name in ids if name.removeprefix(own) not in ids}
        entries = [replace(line, schedule_id=bare.get(line.schedule_id, line.schedule_id)) for line in self.entries]
        return replace(self, entries=entries, prefix=own + self.prefix)

    def secret_prefix(self, source: str) -> str:
        """Return how the names of the lines' secrets begin."""
        name = source or self.prefix
        project = self._project() or DEFAULT_PROJECT
        return name if project in (DEFAULT_PROJECT, project_of_name(name, self.projects)) else f"{project}-{name}"

    def own(self, stored: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
        """Return the schedules of the lines' project, and those of single lines that another project has adopted."""
        project = self._project()
        ids = self._ids()
        return [
            schedule
            for schedule in stored
            if schedule.get("project", DEFAULT_PROJECT) == project
            or ids & {schedule["scheduleId"], re.sub(r"-\d+$", "", schedule["scheduleId"])}
        ]

    def _ids(self) -> set[str]:
        return {self.prefix + line.schedule_id for line in self.entries if line.schedule}

    def _owners(self) -> set[str]:
        return {project_of_name(name, self.projects) for name in self._ids() or [self.prefix]}

    def _project(self) -> str:
        owners = self._owners()
        if DEFAULT_PROJECT in owners:
            return DEFAULT_PROJECT
        return min(owners) if len(owners) == 1 else ""

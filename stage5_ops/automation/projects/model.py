"""The settings of a project, as people write them."""

from collections.abc import Mapping
from typing import Any, Self

from pydantic import BaseModel, Field
from pydantic.alias_generators import to_snake

from common.domain.errors import InvalidProject
from common.domain.parsing.documents import DocumentReader
from common.domain.parsing.validation import DOCUMENT_CONFIG
from common.features.notifications.receivers import NotifyField
from common.features.stage5.teams.projects import PROJECT_ID

LARGEST = 100_000
LARGEST_QUOTA = 1_000_000_000


class ProjectSettings(BaseModel):
    """The receiver and the quotas of a project. null means the default of a field."""

    model_config = DOCUMENT_CONFIG

    project_id: str | None = Field(None, description="its id, which has small letters and digits")
    notify: NotifyField | None = Field(None, description="who gets its failed runs and its problems")
    max_running: int | None = Field(None, ge=1, le=LARGEST_QUOTA, description="how many of its tasks may run at once")
    max_waiting: int | None = Field(None, ge=1, le=LARGEST_QUOTA, description="how many of its tasks may wait")

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Self:
        """Read an object. Raises InvalidProject, which names the field."""
        found = _READER.of(cls, values)
        # The reader drops nulls, but `model_fields_set` must have them: null resets a setting.
        named = cls.model_fields.keys() & map(to_snake, values)
        return found.model_copy(update={name: getattr(found, name) for name in named})

    def document(self) -> dict[str, Any]:
        """Return the settings as JSON values, without the id and without defaults."""
        values = {"notify": self.notify, "maxRunning": self.max_running, "maxWaiting": self.max_waiting}
        return {name: value for name, value in values.items() if value is not None}


_READER = DocumentReader("project", InvalidProject, ProjectSettings, LARGEST)


def check_id(project_id: str) -> None:
    """Raise InvalidProject unless a project can have this id."""
    if not PROJECT_ID.fullmatch(project_id):
        raise InvalidProject(
            f"{project_id[:100]!r} is not a valid id of a project: use up to 24 small letters and digits, "
            "and begin with a letter"
        )

"""What an admin may store as a secret, and the documents that describe one. None has a value."""

import re
from collections.abc import Mapping
from typing import Any, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator

from common.domain.parsing.names import LabelName, LabelValue, error_message
from common.domain.parsing.validation import DOCUMENT_CONFIG
from common.text.name_patterns import checked_patterns
from common.text.phrases import phrase
from stage5_ops.access.secrets.documents import SecretFields
from stage5_ops.access.secrets.forms import SHORTEST_MASKED, is_masked
from stage5_ops.access.secrets.store import Record, SecretError

NAME = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$"
MAX_VALUE = 65_536
"""The largest value, in bytes. Linux takes twice as much for one variable."""
_FIELDS = ("value", "jobs", "anyTask", "labels")


class SecretChange(BaseModel):
    """A new secret, or a change of one. Fields that are left out stay as they are."""

    model_config = DOCUMENT_CONFIG | ConfigDict(hide_input_in_errors=True)

    value: str | None = Field(
        None,
        repr=False,
        description="text of 6 bytes to 64 KiB; required for a new secret",
        json_schema_extra={"writeOnly": True},
    )
    jobs: list[str] | None = Field(None, description="the jobs that may use it; `*` stands for any text")
    any_task: bool | None = Field(None, description="whether every task may use it, so that operators can read it")
    labels: dict[LabelName, LabelValue] | None = Field(
        None, max_length=20, description="only agents with all these labels get it"
    )

    @field_validator("value")
    @classmethod
    def _fits_a_variable(cls, value: str | None) -> str | None:
        if value is None:
            return None
        if not value:
            raise ValueError(phrase("secret.empty", "must not be empty"))
        if re.search("[\0\ud800-\udfff]", value):
            raise ValueError(phrase("secret.binary", "must be UTF-8 text without NUL; encode other data as Base64"))
        if not is_masked(value):
            english = (
                "must have at least {} bytes without the blanks at its ends, because a shorter one can't be masked in "
                "output. Choose a longer one; if it is not confidential, write it in `env`"
            )
            raise ValueError(phrase("secret.short", english, SHORTEST_MASKED))
        if len(value.encode()) > MAX_VALUE:
            raise ValueError(phrase("secret.large", "must have at most 65,536 bytes"))
        return value

    @field_validator("jobs")
    @classmethod
    def _patterns(cls, jobs: list[str] | None) -> list[str] | None:
        return list(checked_patterns(jobs)) if jobs else jobs

    @classmethod
    def of(cls, document: object) -> Self:
        """Read a JSON object. Raises SecretError, which quotes neither the value nor an unknown field's name."""
        if not isinstance(document, Mapping) or not document.keys() <= set(_FIELDS):
            raise SecretError(f"a secret is an object that has only the fields {', '.join(_FIELDS)}")
        try:
            return cls.model_validate(document)
        except ValidationError as error:
            first = error.errors()[0]
            why = phrase("in-field", "{}: {}", str(first["loc"][0]), error_message(first))
        # Outside of the handler, so that no traceback leads to pydantic's error, which has the input.
        raise SecretError(why)

    def document(self) -> dict[str, Any]:
        """The reverse of `of`. It has the value."""
        return self.model_dump(by_alias=True, exclude_none=True)

    def access(self) -> dict[str, Any]:
        """Return the given fields that say who may use the secret, with the names of a Record."""
        return self.model_dump(exclude={"value"}, exclude_none=True)


def check_name(name: str) -> None:
    """Raise SecretError unless a secret can have this name. It is not quoted: it may be a value in the wrong place."""
    if not re.fullmatch(NAME, name):
        english = "the name of a secret has 1 to 100 letters, digits, '.', '_' and '-', with a letter or digit first"
        raise SecretError(phrase("secret.bad-name", english))


def secret_document(name: str, record: Record) -> SecretFields:
    """Describe a secret."""
    return {
        "name": name,
        "version": record.version,
        "jobs": list(record.jobs),
        "anyTask": record.any_task,
        "labels": dict(record.labels),
        "updatedAt": record.updated_at,
        "updatedBy": record.updated_by,
    }

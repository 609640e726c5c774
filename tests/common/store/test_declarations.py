"""A new field of a task is refused at once if the store could not keep it."""

from pathlib import Path
from typing import Annotated, Any, Literal

import pytest
from pydantic import create_model
from pydantic.fields import FieldInfo

from common.domain.task import TaskSpec
from common.domain.task_fields import FieldRules, declarations
from common.store.stored_types import stored_type


@pytest.mark.parametrize(
    ("name", "kind", "default", "why"),
    [
        *((name, str, "", "choose another") for name in ("key", "id", "status", "reason")),
        ("umask", str, "022", "as its default"),
        ("nice", int | None, 5, "as its default"),
        ("place", Path | None, None, "must be a text"),
        ("cores", tuple[int, ...], (), "must be a text"),
    ],
)
def test_a_field_that_would_come_back_changed_is_refused(name: str, kind: Any, default: object, why: str) -> None:
    with pytest.raises(TypeError, match=why):
        stored_type(name, FieldInfo.from_annotated_attribute(kind, default))


@pytest.mark.parametrize(("kind", "default", "stored"), [(int, 5, int), (Literal["auto", 1], "auto", object)])
def test_the_stored_type_follows_from_the_declaration(kind: Any, default: object, stored: type) -> None:
    assert stored_type("nice", FieldInfo.from_annotated_attribute(kind, default)) is stored


@pytest.mark.parametrize("kind", [int, Annotated[int, FieldRules], Annotated[int, FieldRules()] | None])
def test_a_field_without_its_rules_is_refused(kind: Any) -> None:
    with pytest.raises(TypeError, match="nice: declare"):
        declarations(create_model("Newer", __base__=TaskSpec, nice=(kind, 0)))

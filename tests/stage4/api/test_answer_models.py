"""The model of a response gets its fields from a TypedDict."""

from collections.abc import Mapping
from typing import Annotated, Literal, NotRequired, TypedDict

from pydantic import Field

from dts_client.json_types import ApiField
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.routes import ApiModel


class ThingDocument(TypedDict, total=False):
    thingId: Annotated[str, ApiField(description="its id")]
    state: str
    title: NotRequired[str]
    late: Annotated[bool, ApiField(default=False)]
    tags: NotRequired[Annotated[list[str], ApiField(default_factory=list)]]
    counts: Mapping[str, int]
    digest: str


@fields_from(ThingDocument, without=["digest"])
class Derived(ApiModel):
    """A thing."""

    state: Literal["new", "old"]


class Written(ApiModel):
    """A thing."""

    thing_id: str = Field(description="its id")
    state: Literal["new", "old"]
    title: str | None = None
    late: bool = False
    tags: list[str] = Field(default_factory=list)
    counts: dict[str, int]


def test_a_derived_model_is_like_one_that_is_written_out() -> None:
    assert Derived.model_json_schema() == Written.model_json_schema() | {"title": "Derived"}
    assert list(Derived.model_fields) == list(Written.model_fields)
    document = {"thingId": "a", "state": "new", "counts": {}}
    assert Derived.model_validate(document).model_dump() == Written.model_validate(document).model_dump()

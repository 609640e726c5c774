"""The request and the answers of `apply`."""

from typing import Annotated, Any, Literal, Self, TypedDict

from pydantic import Field, GetPydanticSchema, model_validator

from common.service.diff import FieldChange
from dts_client.apply_types import Effective
from dts_client.bundle_format import ID
from stage4_api.api.handling.requests import Condition
from stage4_api.api.handling.routes import ApiModel
from stage4_api.api.more_routes.schedule_models import EffectiveValues

Action = Literal["create", "change", "delete"]
_Path = Annotated[str, Field(max_length=1000)]


class SelectedBundle(ApiModel):
    """The bundle for a value of `files`."""

    selection: Any = Field(description="as in `selections` of the problem INVALID_FILES")
    bundle_id: str = Field(pattern=f"^{ID}$", description="it must be uploaded, except for a dry run")


class AppliedFile(ApiModel):
    """A file of YAML or JSON, with any number of definitions."""

    name: str = Field(min_length=1, max_length=4096, description="its name in messages")
    text: str | None = None
    base64: str | None = Field(None, description="instead of text: its bytes")
    path: _Path | None = Field(None, description="its path in the source, if the request has `paths`; default: name")
    bundles: list[SelectedBundle] = Field(default_factory=list, max_length=50_000)
    bundled: bool = Field(default=False, description="it is also in a bundle, so errors say how to mark it as data")
    readable: bool = Field(default=False, description="viewers can read it in a bundle, so it may have no password")
    commit: str | None = Field(
        None,
        pattern="^[0-9a-f]{40,64}(-dirty)?$",
        description="its git commit, for new revisions of jobs; with -dirty if it or its `files` differ from that",
    )

    @model_validator(mode="after")
    def _has_content(self) -> Self:
        if (self.text is None) == (self.base64 is None):
            raise ValueError("a file needs either `text` or `base64`")
        return self


class ApplyRequest(ApiModel):
    """The files of a source."""

    source: str = Field(description="who owns the objects: a name like ops, or a repository")
    files: list[AppliedFile] = Field(max_length=50_000)
    paths: list[_Path] | None = Field(
        None,
        min_length=1,
        max_length=50_000,
        description="if the files are a part of the source: their folders or files. Only objects from these are owned",
    )
    prune: bool = Field(default=False, description="delete the source's objects that are not in the files")
    dry_run: bool = Field(default=False, description="check and list the changes, but make none")
    take_over: bool = Field(default=False, description="also change objects of other sources, and those made by hand")
    plan_id: Condition = Field(
        "", max_length=64, description="from a dry run: refuse if the changes would be other ones now"
    )

    @model_validator(mode="after")
    def _has_valid_source(self) -> Self:
        name = self.source
        if not 0 < len(name) <= 400 or "//" in name or name != name.strip() or not name.isprintable():
            raise ValueError("source: write a name like ops, with up to 400 characters and without //")
        return self


class AppliedChange(TypedDict):
    """An object that is created, changed or deleted."""

    kind: str
    id: str
    action: Action
    file: str | None
    line: int | None
    fields: list[FieldChange]


class ApplyResult(TypedDict):
    """The changes, in the order in which they are made."""

    source: str
    dryRun: bool
    planId: str
    changes: list[AppliedChange]
    unchanged: int
    leftovers: Annotated[list[str], Field(description="the objects that `prune` would delete, like `job report`")]
    effective: Annotated[
        dict[str, Effective],
        GetPydanticSchema(lambda _, schema_of: schema_of(dict[str, EffectiveValues])),
        Field(description="for each job and schedule in the files, by names like `job report`"),
    ]
    warnings: list[str]


class RunningApply(ApiModel):
    """An apply that is under way. `done` and `total` count its changes."""

    source: str
    by: str
    done: int
    total: int


class ApplyProgress(ApiModel):
    """The apply that is under way, or null."""

    running: RunningApply | None


class FileSchema(ApiModel):
    """The JSON Schema of the files for `dts apply`."""

    model_config = ApiModel.model_config | {"extra": "allow"}

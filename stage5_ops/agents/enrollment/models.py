"""What an admin can ask of join tokens and labels. The REST API, console and commands check it here."""

from collections.abc import Collection
from typing import Annotated, Self

from pydantic import BaseModel, ConfigDict, Field, field_validator, model_validator

from common.domain.parsing.names import LabelName, LabelValue
from common.features.queries.overview import AGENT_LABEL
from common.text.pairs import has_several_labels

AGENT_ID = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$"
MAX_SECONDS = 366 * 86_400
MAX_SERVER_SECONDS = 86_400
MAX_USES = 10_000
MAX_LABELS = 32


def _not_reserved(labels: Collection[str]) -> Collection[str]:
    if AGENT_LABEL in labels:
        raise ValueError(f"{AGENT_LABEL} is reserved: every agent has this label, with its name")
    return labels


def _one_label_each(labels: dict[str, str]) -> dict[str, str]:
    for name, value in labels.items():
        if has_several_labels(f"{name}={value}"):
            raise ValueError(f"the value of {name} has further labels; give each its own entry")
    return labels


class LabelChange(BaseModel):
    """A change of an agent's labels. Those that it does not name stay."""

    model_config = ConfigDict(strict=True, extra="forbid", frozen=True, defer_build=True)

    labels: dict[LabelName, LabelValue] = Field(default_factory=dict, max_length=MAX_LABELS, description="to set")
    remove: list[LabelName] = Field(default_factory=list, max_length=MAX_LABELS, description="names of labels")

    _check_labels = field_validator("labels", "remove")(_not_reserved)
    _check_values = field_validator("labels")(_one_label_each)

    @model_validator(mode="after")
    def _set_or_removed(self) -> Self:
        if both := sorted(self.labels.keys() & self.remove):
            raise ValueError(f"the label {both[0]} is both set and removed; keep one")
        return self


class NewJoinToken(BaseModel):
    """A join token to create."""

    model_config = ConfigDict(strict=True, extra="forbid", frozen=True, defer_build=True)

    labels: dict[LabelName, LabelValue] = Field(
        default_factory=dict,
        max_length=MAX_LABELS,
        description="the labels of the agents that join with it; with `reuse`, by default those of that agent",
    )
    seconds: int = Field(3600, ge=1, le=MAX_SECONDS, description="seconds until it expires")
    uses: int = Field(1, ge=1, le=MAX_USES, description="how many agents can join with it")
    reuse: Annotated[str, Field(pattern=AGENT_ID)] | None = Field(
        None, description="the name of a revoked agent, or of a stopped direct one, that the new agent takes"
    )
    server: bool = Field(default=False, description="whether it is for a further server, which gets every key")

    _check_labels = field_validator("labels")(_not_reserved)
    _check_values = field_validator("labels")(_one_label_each)

    @model_validator(mode="after")
    def _one_agent_per_name(self) -> Self:
        if self.reuse and self.uses > 1:
            raise ValueError("a token that reuses a name is for one agent, so `uses` must be 1")
        return self

    @model_validator(mode="after")
    def _one_server_soon(self) -> Self:
        if self.server and (self.labels or self.reuse or self.uses > 1 or self.seconds > MAX_SERVER_SECONDS):
            raise ValueError("a token for a server works once, for a day at most, and has no `labels` or `reuse`")
        return self

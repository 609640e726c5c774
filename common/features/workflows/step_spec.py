"""One task of a workflow as people write it. Import it from common.features.workflows.workflow."""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Annotated, Any, Self

from pydantic import ConfigDict, Field, ValidationInfo, field_validator, model_validator
from pydantic.alias_generators import to_camel

from common.domain.parsing.validation import BadField, checking
from common.domain.task import CONTENT_OR_HTTP, MAX_NEEDS, TaskSpec
from common.domain.task_limits import CALL
from common.features.stage5.fields import JobName
from common.features.stage5.flows.references import ITEM, Condition, Reference, check_json, reference_in
from common.features.stage5.flows.steps import JobOnEach, KeptRevision, ReusedRun
from common.features.stage5.jobs.job_run import MayBeRun
from common.features.stage5.jobs.parameter_names import check_names, variable_of
from common.features.upgrades.versions import STEPS, UNDOES, HasOwnFields
from common.features.workflows.rollouts import AtOnce, Reached, check_at_once
from common.text.phrases import Phrase, phrase
from dts_client.list_params import MAX_PARAMS, argument_of, is_element
from dts_client.param_texts import as_text

MAX_TASKS = 1000
MAX_ITEMS = 10_000
"""The items of one `forEach`. They don't count toward MAX_TASKS."""
MAX_VARIABLE = 130_000
"""Bytes of a constant for a command. Linux starts no program with a variable of more than 128 KiB."""
_FORMS = {
    "on_each": ((bool, list, Reached), "true | [AGENT, ...] | {from: PARAMETER} | {reached: STEP}"),
    "only_if": ((bool,), "{task: STEP, at: POINTER, equals: VALUE} | {from: PARAMETER}"),
    "for_each": ((list,), "[ITEM, ...] | {task: STEP, at: POINTER} | {from: PARAMETER}"),
}
"""The types of constants that these fields take beside references, and how to write them."""
BESIDE_JOB = frozenset({"job", "params", "needs", "when", "only_if", "for_each", "at_once", "stop_after"})
BESIDE_JOB |= {"on_each", "labels", "require_all", "allow_failure", "undoes"}
"""The only fields of a task that names a job. Any other would change what the job runs. Jobs add `approval`."""


class WorkflowTaskSpec(TaskSpec, MayBeRun, HasOwnFields):
    """A task of a workflow, which can expand into many tasks.

    `shards` tasks find their number in TASK_SHARD, from 0 on, and how many there are in TASK_SHARDS. With `on_each`,
    every agent that is alive when the workflow is submitted gets a task of its own.

    In stage 5 a task can have `job` and `params` instead of `content`. It is then a run of that job. Any other
    task gets its `params` as variables like PARAM_TAG, or as keyword arguments. It needs the tasks that it refers to.
    """

    model_config = ConfigDict(json_schema_extra={"if": {"required": ["job"]}, "else": CONTENT_OR_HTTP})

    job: JobName | None = None
    params: dict[str, Any] = Field(default_factory=dict, max_length=MAX_PARAMS)
    shards: int | None = Field(None, ge=1, le=MAX_TASKS)
    on_each: bool | Annotated[list[str], Field(min_length=1, max_length=MAX_TASKS)] | Reference | Reached = False
    only_if: Condition | bool | None = Field(None, description="the step is skipped unless this holds (stage 5)")
    for_each: Annotated[list[Any], Field(max_length=MAX_ITEMS)] | Reference | None = Field(
        None, description="a list, or a reference to one: each item gets a task (stage 5)"
    )
    at_once: AtOnce | None = Field(
        None, description='how many of its tasks run together: 2, "25%", or waves like [1, "25%"] (stage 5)'
    )
    stop_after: int | None = Field(
        None, ge=1, le=MAX_ITEMS, description="after so many failures, its other tasks are skipped (stage 5)"
    )
    require_all: bool = Field(False, description="with onEach: no joined agent with its labels is missing (stage 5)")
    allow_failure: bool = Field(False, description="if it fails, the run goes on and gets a warning (stage 5)")
    undoes: list[Annotated[str, Field(min_length=1, max_length=100)]] | None = Field(
        None,
        max_length=MAX_NEEDS,
        description="the steps that this rollback or clean-up reverts; a retry then repeats them (stage 5)",
    )

    @property
    def is_group(self) -> bool:
        """Whether it expands into several tasks."""
        return bool(self.shards or self.on_each) or self.for_each is not None

    @property
    def job_on_each(self) -> JobOnEach | None:
        """The mark of a resolved step with `job` and `onEach`."""
        return vars(self).get("_job_on_each")

    def with_job_on_each(self, job: JobOnEach) -> Self:
        """Return a copy with this mark."""
        return self._marked("_job_on_each", job)

    @property
    def kept_revisions(self) -> dict[str, KeptRevision]:
        """The mark of a resolved step that starts child runs; see StepPlan.revisions."""
        return vars(self).get("_kept_revisions") or {}

    def with_kept_revisions(self, revisions: dict[str, KeptRevision]) -> Self:
        """Return a copy with this mark."""
        return self._marked("_kept_revisions", revisions)

    @property
    def reused_run(self) -> ReusedRun | None:
        """The mark of a step that does not run, but takes its result from an earlier run."""
        return vars(self).get("_reused_run")

    def with_reused_run(self, run: ReusedRun) -> Self:
        """Return a copy with this mark."""
        return self._marked("_reused_run", run)

    @property
    def written_needs(self) -> list[str]:
        """Its `needs` without the steps that were added for its references, `reached` and `undoes`."""
        written: list[str] = vars(self).get("_written_needs", self.needs)
        return written

    def with_written_needs(self, needs: list[str]) -> Self:
        """Return a copy with this mark."""
        return self._marked("_written_needs", needs)

    @property
    def may_be_unclear_rollback(self) -> bool:
        """Whether it may work on machines after a failure, and does not say what it undoes."""
        return self.when == "failure" and bool(self.on_each or self.job) and not self.reached and self.undoes is None

    @property
    def is_rollout(self) -> bool:
        """Whether it has `onEach`, or is a resolved step whose job has such a step at any depth."""
        return bool(self.on_each or vars(self).get("_starts_rollout"))

    def starting_rollout(self) -> Self:
        """Return a copy with the mark that its job is a rollout."""
        return self._marked("_starts_rollout", mark=True)

    @property
    def reached(self) -> str:
        """The step in `onEach: {reached: STEP}`, or ''."""
        return self.on_each.reached if isinstance(self.on_each, Reached) else ""

    @property
    def param_references(self) -> dict[str, Reference]:
        """Those of its `params` that are references."""
        return {name: found for name, value in self.params.items() if (found := reference_in(value))}

    @property
    def constants(self) -> dict[str, Any]:
        """Those of its `params` that are not references."""
        return {name: value for name, value in self.params.items() if not reference_in(value)}

    @property
    def references(self) -> dict[tuple[str, ...], Reference]:
        """All its references by their paths, like ("params", "tag"), ("onlyIf",) or ("onlyIf", "default")."""
        if not (self.params or self.only_if or self.for_each or self.on_each):
            return {}
        by_path: dict[tuple[str, ...], object] = {("params", name): to for name, to in self.param_references.items()}
        by_path |= {("onlyIf",): self.only_if, ("forEach",): self.for_each, ("onEach",): self.on_each}
        chains = {path: value.chain for path, value in by_path.items() if isinstance(value, Reference)}
        return {path + ("default",) * at: link for path, chain in chains.items() for at, link in enumerate(chain)}

    @property
    def param_names(self) -> list[str]:
        """The names of the values that it gets: its `params`, and `item` unless they pass that under another name."""
        if self.for_each is None or any(to.param == ITEM for to in self.param_references.values()):
            return list(self.params)
        return [*self.params, ITEM]

    @property
    def late_names(self) -> list[str]:
        """Those of `param_names` whose values are not known when the run starts: items, and the values of steps."""
        given = [name for name, to in self.param_references.items() if to.task or self.is_item(("params", name))]
        return [*given, *self.param_names[len(self.params) :]]

    def is_item(self, place: tuple[str, ...]) -> bool:
        """Return whether the reference at this path refers to the item of its `forEach`."""
        return self.for_each is not None and place[0] == "params" and self.params[place[1]].get("from") == ITEM

    @field_validator(*_FORMS, mode="before")
    @classmethod
    def _in_one_form(cls, value: Any, info: ValidationInfo) -> Any:
        # pydantic would report an error for each form.
        if info.field_name == "on_each" and isinstance(value, dict) and "reached" in value:
            return Reached.model_validate(value)
        if isinstance(value, dict):
            return (Condition if info.field_name == "only_if" else Reference).of(value)
        types, forms = _FORMS[str(info.field_name)]
        if not (value is None or isinstance(value, (*types, Reference))):
            raise ValueError(phrase("reference.forms", "write one of these: {}", forms))
        if info.field_name == "on_each" and isinstance(value, list):
            agents = {agent for agent in value if agent and isinstance(agent, str)}
            if not 0 < len(agents) == len(value) <= MAX_TASKS:
                raise ValueError(phrase("reference.agents", "list 1 to {} ids of agents, each of them once", MAX_TASKS))
        elif isinstance(value, list):
            check_json(value)
        return value

    @field_validator("at_once", mode="before")
    @classmethod
    def _widths(cls, value: Any) -> Any:
        if value is not None:
            check_at_once(value)
        return value

    @field_validator("params")
    @classmethod
    def _constants_or_references(cls, params: dict[str, Any]) -> dict[str, Any]:
        for name, value in params.items():
            with checking(name):
                check_json(value)
                reference_in(value)
        return params

    @model_validator(mode="after")
    def _needs_its_sources(self) -> Self:
        named = [self.reached, *(self.undoes or ()), *(reference.task for reference in self.references.values())]
        if sources := list(filter(None, named)):
            # pydantic calls this again for a step that is passed as an object.
            vars(self).setdefault("_written_needs", self.needs)
            vars(self)["needs"] = list(dict.fromkeys([*self.needs, *sources]))
            self.model_fields_set.add("needs")
        return self

    @model_validator(mode="after")
    def _one_way(self) -> Self:
        if self.shards and self.on_each:
            raise ValueError(phrase("workflow.both", "shards and onEach can't be combined: give one of them"))
        if self.for_each is not None and (self.shards or self.on_each):
            raise BadField(
                ("forEach",), phrase("reference.both", "can't be combined with shards or onEach; remove one")
            )
        if (self.at_once or self.stop_after) and not self.is_group:
            why = phrase("reference.single", "this step is a single task; add onEach, shards or forEach")
            raise BadField(("atOnce" if self.at_once else "stopAfter",), why)
        if self.reached and isinstance(self.at_once, list):
            english = "can't be a list with `reached`, which may skip the first machines; give a number or a share"
            raise BadField(("atOnce",), phrase("reference.reached-waves", english))
        if self.require_all and not self.on_each:
            raise BadField(("requireAll",), phrase("reference.require-all", "requires onEach; add `onEach: true`"))
        if isinstance(self.on_each, Reference) and self.on_each.task:
            english = "the agents are chosen when the run starts, so no step can return them; write {{from: PARAMETER}}"
            raise BadField(("onEach",), phrase("reference.late-agents", english))
        if self.params or self.for_each is not None:
            self._check_params()
        return self

    def _check_needs(self) -> None:
        # This runs before the steps in `reached` and `undoes` are added to `needs`.
        if self.needs or not (self.reached or self.undoes):
            super()._check_needs()

    @model_validator(mode="after")
    def _undoes_as_rollback_or_clean_up(self) -> Self:
        if self.undoes and self.when == "success":
            english = "write `when: failure` beside it for a rollback, or `when: always` for a clean-up"
            raise BadField(("undoes",), phrase("reference.undoes-when", english))
        others = [name for name in self.undoes or () if name != self.reached]
        if self.reached and others:
            english = (
                "with `reached`, this step runs only where {0} has begun, so it would miss {1}. "
                "Give {1} a rollback of its own, or write `onEach: true`"
            )
            raise BadField(("undoes",), phrase("reference.undoes-reached", english, self.reached, others[0]))
        return self

    @model_validator(mode="after")
    def _goes_on_or_stops(self) -> Self:
        if self.allow_failure and (self.stop_after or isinstance(self.at_once, list)):
            english = "continues after a failure, but stopAfter and a list in atOnce stop there; remove one of them"
            raise BadField(("allowFailure",), phrase("reference.allow-or-stop", english))
        return self

    def _check_params(self) -> None:
        names = self.param_names
        if names.count(ITEM) > 1:
            raise BadField(
                ("params", ITEM), phrase("reference.item", "forEach passes its item under this name; rename it")
            )
        if self.job:
            return
        if self.type == CALL:
            names = [*(name for name in names if not is_element(name)), *self._checked_lists()]
        with checking("params"):
            check_names(names)
        for name in names:
            if name in self.kwargs or variable_of(name) in {*self.env, *self.secrets, *self.secret_files}:
                english = "is also set in env, kwargs, secrets or secretFiles; rename one"
                raise BadField(("params", name), phrase("reference.twice", english))
        for name, value in self.constants.items() if self.type != CALL else ():
            if "\0" in (text := as_text(value)) or len(text.encode()) > MAX_VARIABLE:
                english = "a variable can have at most {} bytes, and no NUL; put this value into a file"
                raise BadField(("params", name), phrase("reference.variable", english, MAX_VARIABLE))
        self.model_copy(update=fields_with(self, self.constants))._check_size()  # noqa: SLF001

    def _checked_lists(self) -> list[str]:
        """Return the names of the lists whose elements are in `params`."""
        lengths, names = Counter(map(argument_of, filter(is_element, self.params))), self.param_names
        references = self.param_references
        for name, length in lengths.items():
            for element in (f"{name}.{number}" for number in range(length)):
                is_item = element in references and self.is_item(("params", element))
                if name in names or element not in self.params or is_item:
                    english = (
                        "number the elements of a list from {}.0 on, without a gap. "
                        "None can be the item of forEach, and no other parameter can have this name"
                    )
                    raise BadField(("params", name), phrase("reference.elements", english, name))
        return list(lengths)

    def _check_content(self) -> None:
        if self.http or "content" in self.model_fields_set:
            super()._check_content()

    @model_validator(mode="after")
    def _content_or_job(self) -> Self:
        if not (self.job or self.content or self.http):
            raise ValueError(phrase("workflow.content", "content: is missing; give a command, or the name of a `job`"))
        if self.job and self.labels and not self.on_each:
            english = "beside `job`, they choose the machines of onEach; add `onEach: true`, or change the job itself"
            raise BadField(("labels",), phrase("workflow.job-labels", english))
        if self.job and (others := sorted(self.model_fields_set - BESIDE_JOB - {"approval"})):
            raise ValueError(
                Phrase(
                    f"{', '.join(map(to_camel, others))}: a task that names a job has only params, needs, when, "
                    "onlyIf, allowFailure, undoes, forEach, onEach, atOnce and stopAfter; change the job itself",
                    "workflow.job",
                )
            )
        return self

    def own_features(self) -> Iterator[str]:
        job_on_each = self.on_each and (self.job or self.job_on_each)
        values = self.params and (not self.job or any(to.task for to in self.param_references.values()))
        rollout = self.at_once or self.stop_after or self.require_all or not isinstance(self.on_each, bool)
        conditional = self.only_if is not None or self.allow_failure
        if values or job_on_each or rollout or conditional or self.for_each is not None or self.reused_run:
            yield STEPS
        if self.undoes:
            yield UNDOES


STEP_FIELDS = frozenset(WorkflowTaskSpec.model_fields.keys() - TaskSpec.model_fields.keys())
"""The fields that only the tasks of a workflow have."""


def fields_with(task: TaskSpec, values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a task that change if it gets these values of its `params`."""
    if task.type == CALL:
        return {"kwargs": task.kwargs | {name: value for name, value in values.items() if not is_element(name)}}
    env = task.env | {variable_of(name): as_text(value) for name, value in values.items()}
    if task.http:
        return {"env": env, "kwargs": task.kwargs | dict(values)}
    return {"env": env}

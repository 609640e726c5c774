"""`defaults` gives all steps of a workflow their env, secrets, retries, timeout and labels."""

import json
from typing import Any

import pytest

from common.domain.errors import InvalidWorkflow
from common.features.workflows.defaults import as_written
from common.features.workflows.mistakes import mistakes_of_workflow
from common.features.workflows.workflow import Workflow

TRUE = {"content": "true"}
DEFAULTS = {"env": {"A": "1"}, "secrets": {"PW": "db"}, "retries": 2, "timeout": 60, "labels": {"zone": "eu"}}
STEPS: dict[str, dict[str, Any]] = {
    "plain": TRUE,
    "own": TRUE | {"env": {"A": "2", "B": "3"}, "labels": {"disk": "ssd"}, "retries": 0, "timeout": 3600},
    "public": TRUE | {"secrets": {}},
    "other-field": TRUE | {"env": {"PW": "test"}, "secretFiles": {"A": "key"}},
    "call": {"http": {"url": "https://example.com/ping"}},
    "job": {"job": "report"},
    "rollout": {"job": "restart", "onEach": True},
}
WRITTEN = {"defaults": DEFAULTS, "tasks": STEPS}


def values_of(step: str) -> dict[str, Any]:
    task = Workflow.of(WRITTEN).tasks[step]
    return {name: getattr(task, name) for name in DEFAULTS}


def test_commands_and_calls_get_all_defaults() -> None:
    assert values_of("plain") == values_of("call") == DEFAULTS


def test_maps_are_merged_and_own_values_win() -> None:
    own = {"env": {"A": "2", "B": "3"}, "labels": {"zone": "eu", "disk": "ssd"}, "retries": 0, "timeout": 3600}
    assert values_of("own") == DEFAULTS | own
    assert values_of("other-field") == DEFAULTS | {"env": {"PW": "test"}, "secrets": {}}


def test_an_empty_map_keeps_the_secrets_away() -> None:
    assert values_of("public") == DEFAULTS | {"secrets": {}}


def test_a_job_gets_only_the_labels_that_choose_its_machines() -> None:
    nothing = {"env": {}, "secrets": {}, "retries": 0, "timeout": 3600, "labels": {}}
    assert values_of("job") == nothing
    assert values_of("rollout") == nothing | {"labels": {"zone": "eu"}}


def test_the_document_has_the_real_values_and_reads_back_the_same() -> None:
    document = Workflow.of(WRITTEN).document()
    assert document["tasks"]["plain"] == TRUE | DEFAULTS
    assert Workflow.parse(json.dumps(document)).document() == document
    assert as_written(document) == WRITTEN


def test_a_changed_default_that_all_steps_override_is_a_mistake() -> None:
    assert not list(mistakes_of_workflow(Workflow.of(WRITTEN)))
    edited = Workflow.of(WRITTEN).document() | {"defaults": DEFAULTS | {"retries": 5, "secrets": {"PW": "new"}}}
    paths = [mistake.path for mistake in mistakes_of_workflow(Workflow.of(edited))]
    assert paths == [("defaults", "secrets", "PW"), ("defaults", "retries")]


@pytest.mark.parametrize(
    ("defaults", "message"),
    [
        ({"retries": 500}, r"^defaults\.retries: [^;]*$"),
        ({"timout": 5}, "did you mean 'timeout'"),
        ({"cwd": "/srv"}, "takes only env, secrets, retries, timeout, labels"),
        ({"env": {"PW": "x"}, "secrets": {"PW": "db"}}, "PW is set twice"),
        ({"env": {"A": "x" * 100_000}}, "with a copy of `defaults` each"),
    ],
)
def test_wrong_defaults_are_refused_once(defaults: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidWorkflow, match=message):
        Workflow.of({"defaults": defaults, "tasks": {f"s{number}": TRUE for number in range(30)}})

"""An apply is refused or warns if a job can't start afterwards, and a file that nobody has edited costs no trust."""

import json
from typing import Any

import pytest

from tests.stage5.access.trust.office import HOURLY, PLAIN, SHIP, Office
from tests.support.mistakes import by_older_release

pytestmark = pytest.mark.long

BACKUP = {"jobId": "backup", "task": PLAIN}


def release(rollback_needs: list[str], name: dict[str, Any], deploy: dict[str, Any] = PLAIN) -> dict[str, Any]:
    undo = PLAIN | {
        "when": "failure",
        "onEach": True,
        "needs": rollback_needs,
        "params": {"old": {"task": "build", "default": "none"}},
    }
    steps = {"build": PLAIN | {"returns": "text"}, "deploy": deploy | {"onEach": True, "needs": ["build"]}}
    return name | {"workflow": {"tasks": steps | {"undo": undo}}}


def apply(office: Office, who: str, definition: dict[str, Any], source: str = "ops", **options: bool) -> Any:
    files = [{"name": "a.json", "text": json.dumps(definition)}]
    return office.do(who, "POST", "apply", source=source, files=files, **options)


def placement(answer: Any) -> list[str]:
    return [warning for warning in answer["warnings"] if "can't be placed" in warning]


@pytest.fixture
def strict(office: Office) -> Office:
    """Its only agent refuses untrusted tasks."""
    office.connect("agent-1", "refuse", fields="onAgentLost:wait")
    return office


@pytest.mark.parametrize("name", [{"jobId": "backup"}, {"scheduleId": "backup", **HOURLY}])
def test_an_operator_cant_apply_an_edit_that_all_agents_refuse(strict: Office, name: dict[str, Any]) -> None:
    assert placement(apply(strict, "root", name | {"task": PLAIN})) == []

    status, answer = strict.apply("ann", name | {"task": {"content": "./other"}})

    assert (status >= 400, "no agent offers one" in str(answer)) == (True, True)
    assert apply(strict, "root", name | {"task": PLAIN})["unchanged"] == 1


def test_an_operator_who_only_changes_the_source_is_not_warned(strict: Office) -> None:
    apply(strict, "root", BACKUP)
    moved = apply(strict, "ann", BACKUP, "moved", takeOver=True)
    assert (len(moved["changes"]), placement(moved)) == (1, [])
    assert strict.trusted(strict.start("backup"))


def test_a_step_that_names_a_trusted_job_is_no_reason_to_warn(strict: Office) -> None:
    strict.put("root", "jobs/backup", task=PLAIN)
    assert placement(apply(strict, "ann", {"jobId": "all", "workflow": {"tasks": {"a": {"job": "backup"}}}})) == []


def test_a_label_that_no_agent_has_is_a_reason_unless_a_parameter_chooses_it(strict: Office) -> None:
    # Labels count only once a scheduler has led.
    strict.store.defer([], "leader", 1)
    (warning,) = placement(apply(strict, "root", BACKUP | {"task": PLAIN | {"labels": {"pool": "db"}}}))
    assert warning.endswith("no agent has the labels pool=db")
    chosen = {"params": {"pool": {"choices": ["db"]}}, "task": PLAIN | {"labels": {"pool": {"from": "pool"}}}}
    assert placement(apply(strict, "root", BACKUP | chosen)) == []


@pytest.mark.parametrize(
    ("name", "deploy"),
    [({"jobId": "release"}, PLAIN), ({"jobId": "release"}, SHIP), ({"scheduleId": "release", **HOURLY}, PLAIN)],
)
def test_the_unchanged_file_of_an_older_release_keeps_its_trusted_revision(
    strict: Office, name: dict[str, Any], deploy: dict[str, Any]
) -> None:
    # This is what 0.21.1 stored for the file below.
    with by_older_release():
        apply(strict, "root", release(["deploy", "build"], name, deploy))
    file = release(["deploy"], name, deploy)

    kept = apply(strict, "ann", file)

    assert (kept["changes"], kept["unchanged"], placement(kept)) == ([], 1, [])
    assert any("it keeps its trusted revision" in warning for warning in kept["warnings"])
    # For an admin it would be a new revision.
    files = [{"name": "a.json", "text": json.dumps(file)}]
    assert "must say what it undoes" in strict.refused("root", "POST", "apply", source="ops", files=files)


def test_another_edit_beside_the_needs_is_a_change(office: Office) -> None:
    with by_older_release():
        apply(office, "root", release(["deploy", "build"], {"jobId": "release"}))
        edited = apply(office, "ann", release(["deploy"], {"jobId": "release"}, {"content": "./other"}))
    assert len(edited["changes"]) == 1

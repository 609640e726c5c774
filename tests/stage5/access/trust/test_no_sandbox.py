"""An operator's work is refused if no agent would run it, and its author learns if it gets a sandbox."""

import json
from typing import Any

import pytest

from common.settings import Settings
from stage5_ops.automation.jobs.doctor import checks
from tests.stage5.access.trust.office import HOURLY, PLAIN, Office
from tests.stage5.console.conftest import BOOT

pytestmark = pytest.mark.long

IN_SANDBOX = "it will run in a sandbox"
WORK: dict[str, tuple[str, str, dict[str, Any]]] = {
    "task": ("POST", "tasks", PLAIN | {"taskId": "mine"}),
    "workflow": ("POST", "workflows", {"workflowId": "mine", "tasks": {"a": PLAIN}}),
    "job": ("PUT", "jobs/mine", {"task": PLAIN}),
    "schedule": ("PUT", "schedules/mine", HOURLY | {"task": PLAIN}),
}


@pytest.mark.parametrize("kind", WORK)
def test_work_that_all_agents_refuse_is_not_stored(office: Office, kind: str) -> None:
    method, path, body = WORK[kind]
    office.connect("agent-1", "refuse")

    refusal = office.refused("ann", method, path, **body)

    assert all(way in refusal for way in ("Let an admin", "needs bubblewrap", "`--untrusted run`"))
    assert office.call("root", "GET", f"{kind}s/mine", None)[0] == 404
    office.do("root", method, path, **body)


@pytest.mark.parametrize("kind", WORK)
def test_a_request_that_was_accepted_can_be_repeated_after_the_sandbox_is_gone(office: Office, kind: str) -> None:
    method, path, body = WORK[kind]
    office.connect("agent-1", "refuse")
    office.connect("agent-2", "sandbox")
    office.do("ann", method, path, **body)
    office.connect("agent-2", "refuse")
    # This also ends the second for which the server remembers the agents.
    office.refused("ann", "POST", "tasks", **PLAIN, labels={"dts.agent": "agent-1"})

    office.do("ann", method, path, **body)


def test_work_waits_for_an_agent_that_is_away_or_has_not_joined_yet(office: Office) -> None:
    office.connect("agent-1", "refuse")
    office.post("ann", "tasks", **PLAIN, labels={"pool": "later"})

    office.connect("agent-2", "sandbox", labels='{"pool": "apps"}')
    office.backend.leases.release("agent-2", BOOT)
    office.post("ann", "tasks", **PLAIN)
    office.refused("ann", "POST", "tasks", **PLAIN, labels={"dts.agent": "agent-1"})

    # It may return with another value.
    office.backend.leases.release("agent-1", BOOT)
    office.post("ann", "tasks", **PLAIN, labels={"dts.agent": "agent-1"})


def test_the_sandbox_of_another_project_does_not_count(office: Office) -> None:
    office.connect("agent-1", "refuse")
    office.connect("agent-2", "sandbox")
    office.store.redis.hset(office.store.keys.agent_projects, "agent-2", '{"owner": "shop"}')
    assert "no agent offers one" in office.refused("ann", "POST", "tasks", **PLAIN)


def test_an_operator_still_starts_the_jobs_of_an_admin(office: Office) -> None:
    office.connect("agent-1", "refuse")
    office.put("root", "jobs/backup", task=PLAIN)
    assert office.trusted(office.start("backup"))
    office.put("ann", "schedules/nightly", job="backup", **HOURLY)
    office.post("ann", "workflows", tasks={"a": {"job": "backup"}})


@pytest.mark.parametrize("kind", ["job", "schedule"])
def test_authors_and_the_doctor_name_a_definition_that_gets_a_sandbox(office: Office, kind: str) -> None:
    _, path, body = WORK[kind]
    office.connect("agent-1", "sandbox")

    def named(who: str, **more: Any) -> list[bool]:
        stored = office.put(who, path, **(body | more))
        # The second apply changes nothing.
        *_, (_, applied) = (office.apply(who, {f"{kind}Id": "mine"} | body | more) for _ in range(2))
        found = [check for check in checks(office.store, Settings.load({})) if check.name == f"{kind} mine"]
        return [IN_SANDBOX in str(stored), IN_SANDBOX in str(applied), "runs in a sandbox" in str(found)]

    assert named("ann") == [True] * 3
    assert named("ann", task=PLAIN | {"sandbox": True}) == [False] * 3
    assert named("root") == [False] * 3
    assert named("ann") == [False] * 3
    office.connect("agent-1", "run")
    assert named("ann", task={"content": "./other"}) == [False] * 3


def test_the_doctor_names_an_admins_job_whose_step_gets_a_sandbox_for_its_input(office: Office) -> None:
    office.connect("agent-1", "sandbox")
    office.put("ann", "jobs/plain", task=PLAIN)
    workflow = {"tasks": {"a": {"job": "plain"}, "b": PLAIN | {"needs": ["a"]}}}

    def findings(**more: Any) -> str:
        office.put("root", "jobs/outer", workflow=workflow, **more)
        return "".join(str(check) for check in checks(office.store, Settings.load({})) if check.name == "job outer")

    assert "its step b gets untrusted results from a (job plain), so it runs in a sandbox" in findings()
    assert not findings(anyInput=True)
    office.put("root", "jobs/plain", task=PLAIN)
    assert not findings()


def test_one_warning_names_all_jobs_of_an_apply(office: Office) -> None:
    office.connect("agent-1", "sandbox")
    files = [{"name": f"{name}.json", "text": json.dumps({"jobId": name, "task": PLAIN})} for name in "ab"]
    applied = office.do("ann", "POST", "apply", source="ops", files=files)
    assert "job a, job b: they will run in a sandbox" in str(applied)

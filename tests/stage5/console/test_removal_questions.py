"""The question before a removal names what the removal then does."""

from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result
from selenium.webdriver import Chrome

from common.domain.result import Reason
from common.domain.status import Status
from common.features.task_hooks import STAGE_5_FIELDS
from common.process.release import release
from dts_tools.cli.root import root
from dts_tools.lab.until import until
from stage5_ops.agents.enrollment.identity_store import Identities
from tests.stage5.access.secrets.conftest import add_keyring, key_file
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, MakeApi
from tests.stage5.console.layout_faults import FAULTS
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long

TASK = {"content": "true"}


@pytest.fixture
def api(make_api: MakeApi, backend: ConsoleBackend, tmp_path: Path) -> ConsoleApp:
    add_keyring(backend.store, key_file(tmp_path / "keys"))
    return make_api()


@pytest.fixture
def page(chrome: Chrome, api: ConsoleApp) -> Page:
    opened = Page(chrome, api)
    opened.resize(1440)
    opened.open("/language?to=en&back=/secrets")
    return opened


def dts(api: ConsoleApp, *arguments: str) -> Result:
    return CliRunner().invoke(root, arguments, env=api.environment())


def start_run(api: ConsoleApp, job_id: str) -> str:
    with api.client() as client:
        return client.run_job(job_id).run_id


def put_job(api: ConsoleApp, job_id: str, **definition: Any) -> None:
    with api.client() as client:
        client.put_job(job_id, **definition)


def statuses(backend: ConsoleBackend, *task_ids: str) -> list[Status]:
    return [task.status for task in backend.store.get_many(task_ids) if task]


def enroll(backend: ConsoleBackend) -> None:
    Identities(backend.redis, backend.keys).enroll_local("agent-1", {}, "a" * 64)


def test_a_job_with_a_follower_has_no_button_that_would_refuse(page: Page, api: ConsoleApp) -> None:
    put_job(api, "export", task=TASK)
    put_job(api, "mail", task=TASK, after={"job": "export"})
    page.open("/jobs/export/definition")
    page.click("#delete")
    page.shows("#used-by", "mail")
    assert (page.text("#confirm"), page.run(FAULTS)) == ("", [])
    asked, tried = dts(api, "job", "remove", "export", "--dry-run"), dts(api, "job", "remove", "export")
    assert (asked.exit_code, asked.stderr) == (tried.exit_code, tried.stderr)


def test_removing_a_job_cancels_the_runs_that_its_question_names(
    page: Page, api: ConsoleApp, backend: ConsoleBackend
) -> None:
    put_job(api, "export", task=TASK, oneAtATime=True)
    running, waiting = start_run(api, "export"), start_run(api, "export")
    backend.run(running)
    assert "have not started: 1 in all, from export#2" in dts(api, "job", "remove", "export", "--dry-run").stderr
    page.open("/jobs/export/definition")
    page.click("#delete")
    page.shows("#cancelled", "export #2")
    page.shows("#continuing", "export #1")
    assert "`dts cancel export#1`" in dts(api, "job", "remove", "export", "--dry-run").stderr
    assert statuses(backend, running, waiting) == [Status.RUNNING, Status.PENDING]
    page.click("#confirm")
    page.shows(".messages", "Job export removed")
    assert statuses(backend, running, waiting) == [Status.RUNNING, Status.CANCELLED]


def test_remove_asks_again_if_more_runs_have_begun_to_wait(
    page: Page, api: ConsoleApp, backend: ConsoleBackend
) -> None:
    put_job(api, "export", task=TASK)
    first = start_run(api, "export")
    page.open("/jobs/export/definition")
    page.click("#delete")
    page.shows("#cancelled", "export #1")
    second = start_run(api, "export")
    page.click("#confirm")
    page.shows("#more-waiting", "Not removed yet")
    page.shows("#cancelled", "export #2")
    assert statuses(backend, first, second) == [Status.PENDING] * 2
    page.click("#confirm")
    page.shows(".messages", "Job export removed")
    assert statuses(backend, first, second) == [Status.CANCELLED] * 2


def test_the_question_names_the_run_that_has_yet_to_start_the_job(page: Page, api: ConsoleApp) -> None:
    put_job(api, "child", workflow={"tasks": {"go": TASK}})
    put_job(api, "parent", workflow={"tasks": {"first": TASK, "then": {"job": "child", "needs": ["first"]}}})
    start_run(api, "parent")
    put_job(api, "parent", task=TASK)
    page.open("/jobs/child/definition")
    page.click("#delete")
    page.shows("#needed-by", "parent#1")
    assert (page.text("#confirm"), page.run(FAULTS)) == ("", [])


def test_a_revocation_promises_no_other_agent_to_pinned_tasks(api: ConsoleApp, backend: ConsoleBackend) -> None:
    put_job(api, "export", task=TASK | {"labels": {"dts.agent": "agent-1"}, "retries": 2})
    put_job(api, "elsewhere", task=TASK | {"labels": {"dts.agent": "agent-2"}})
    backend.run(start_run(api, "export"))
    backend.run(backend.submit("plain"))
    start_run(api, "elsewhere")
    for _ in range(22):
        start_run(api, "export")
    enroll(backend)

    asked = dts(api, "agent", "revoke", "agent-1", "--dry-run").stderr
    question = api.browser().get("/agents/agent-1/revoke").text

    assert "export#1 is killed, and fails." in asked
    assert "export#2 has not started, and never will" in asked
    assert "plain is killed, and starts from the beginning" in asked
    assert "elsewhere" not in asked
    assert question.count("never will") == 20
    assert all("only this agent may run: 2." in text for text in (asked, question))


def test_the_question_about_a_secret_names_a_later_step_of_a_run(api: ConsoleApp) -> None:
    with api.client() as client:
        client.put_secret("db", "correct-horse", jobs=["dump"])
    put_job(api, "dump", task=TASK | {"secrets": {"PASSWORD": "db"}})
    put_job(api, "night", workflow={"tasks": {"first": {"job": "dump"}}})
    put_job(api, "week", workflow={"tasks": {"wait": TASK, "all": {"job": "night", "needs": ["wait"]}}})
    run = start_run(api, "week")
    asked = dts(api, "secret", "remove", "db", "--force", "--dry-run").stderr
    assert f"{run}.all" in asked
    assert f"{run}.wait" not in asked


def test_revoking_an_agent_does_to_each_task_what_its_question_says(
    page: Page, api: ConsoleApp, backend: ConsoleBackend
) -> None:
    put_job(api, "export", task=TASK)
    run, plain = start_run(api, "export"), backend.submit("plain", name="tidy")
    attempt, _ = backend.run(run), backend.run(plain)
    enroll(backend)
    assert "export#1 is killed, and fails." in dts(api, "agent", "revoke", "agent-1", "--dry-run").stderr
    page.open("/agents/agent-1")
    page.click('a[href="/agents/agent-1/revoke"]')
    page.shows("#consequences", "export#1\nIt is killed, and fails.")
    page.shows("#consequences", "tidy\nIt is killed, and starts from the beginning")
    page.click("#confirm")
    page.shows(".messages", "agent-1 is revoked")

    identities = Identities(backend.redis, backend.keys)
    identities.confirm_end(identities.all()[0], {attempt.boot: "agent"})
    backend.store.requeue(backend.store.in_flight_tasks("agent-1"), Reason.AGENT_LOST, "leader")
    assert statuses(backend, run, plain) == [Status.FAILED, Status.PENDING]


def test_the_console_says_how_to_get_the_servers_own_agent_back(page: Page, backend: ConsoleBackend) -> None:
    enroll(backend)
    page.open("/agents/agent-1/revoke")
    page.shows("#own-agent", "delete local-agent.json")
    page.click("#confirm")
    page.shows(".messages", "agent-1 is revoked")
    page.shows("#own-agent", "delete local-agent.json")
    assert "Join again" not in page.text("main")


def test_no_banner_advises_starting_a_revoked_agent(page: Page, backend: ConsoleBackend) -> None:
    backend.run(backend.submit("backup", on_agent_lost="wait"))
    enroll(backend)
    Identities(backend.redis, backend.keys).revoke("agent-1", "ann")
    backend.redis.delete(backend.keys.agent("agent-1"))
    backend.store.requeue(backend.store.in_flight_tasks("agent-1"), Reason.AGENT_LOST, "leader")
    backend.service.find_problems(backend.store)
    page.open("/problems")
    page.shows("main", "agent-1 is revoked, and has not confirmed that its tasks have ended")
    assert "start its agent" not in page.text("body")


def test_the_question_about_a_secret_names_all_that_would_fail(page: Page, api: ConsoleApp) -> None:
    with api.client() as client:
        client.put_secret("db", "correct-horse", jobs=["dump"])
        client.put_job("dump", task=TASK | {"secrets": {"PASSWORD": "db"}})
        client.put_job("night", workflow={"tasks": {"first": {"job": "dump"}}})
        client.put_job("week", workflow={"tasks": {"all": {"job": "night"}}})
        client.put_job("unrelated", task=TASK)
        client.apply_schedule("sundays", cron="0 3 * * 0", job="week")
    waiting = start_run(api, "dump")
    asked = dts(api, "secret", "remove", "db", "--force", "--dry-run").stderr
    page.open("/secrets")
    page.click('a[href="/secrets/db/remove"]')
    for name in ("dump", "night", "week", "sundays", waiting):
        page.shows(".secret-users", name)
        assert name in asked
    assert "unrelated" not in page.text(".secret-users")
    page.click("#confirm")
    page.shows(".messages", "The secret db is removed")


def test_the_question_about_a_schedule_names_the_runs_that_continue(api: ConsoleApp) -> None:
    with api.client() as client:
        client.apply_schedule("tidy", cron="0 3 * * 0", task=TASK)
        client.run_schedule("tidy")
    assert "are kept.\n\nThese runs continue, with their retries: tidy" in api.browser().get("/schedules/tidy").text


def test_an_agent_of_the_servers_release_is_not_too_old_without_uv(
    page: Page, api: ConsoleApp, backend: ConsoleBackend
) -> None:
    fields = ",".join(set(STAGE_5_FIELDS) - {"dependencies", "project"})
    backend.leases.take("new", "b", 600, {"slots": 1, "version": release(), "fields": fields})
    until(lambda: api.browser().get("/agents/new").status == 200, within=30)
    page.open("/agents/new")
    page.shows(".facts", "can't install the dependencies of scripts and projects")
    assert "too old" not in page.text(".facts").lower()

"""Forms and routes that must leave everything as it is."""

import pytest
from click.testing import CliRunner

from common.features.schedules.schedule import Schedule
from dts_tools.cli.root import root
from stage5_ops.console.security import NEW_KEY
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, MakeApi, Tokens
from tests.support.servers import SharedDatabase


def test_neither_a_new_schedule_nor_an_outdated_form_replaces_a_schedule(
    backend: ConsoleBackend, make_api: MakeApi
) -> None:
    backend.service.put_schedule("night", Schedule.of({"every": "1d", "task": {"content": "./dump"}}), "ann")
    browser = make_api().browser()
    key = browser.form_key()
    form = {"scheduleId": "night", "repeat": "every", "every": "1h", "content": "date"}

    assert "already exists" in browser.post("/schedules/new", key, **form).text
    assert browser.post("/schedules/new", key, revision="7", **form).status == 412
    assert (backend.service.schedule("night") or {})["every"] == "1d"


def test_a_form_from_before_the_login_submits_nothing(
    backend: ConsoleBackend, make_api: MakeApi, tokens: Tokens
) -> None:
    browser = make_api(api_tokens=tokens.path).browser()
    browser.log_in(tokens.admin)

    answer = browser.post("/tasks/new", NEW_KEY, content="date")

    assert "Send it now" in answer.text
    assert not backend.store.redis.exists(backend.keys.all_tasks)


def test_a_connected_agent_is_not_declared_lost(make_api: MakeApi, redis_at: SharedDatabase) -> None:
    backend = ConsoleBackend(redis_at.client())
    backend.agent()
    answer = make_api(backend.service).test_client().post("/api/v1/agents/agent-1/lost")
    assert (answer.json or {})["code"] == "AGENT_CONNECTED"
    done = CliRunner().invoke(root, ["agent", "lost", "agent-1", "--yes", "--redis-url", redis_at.url])
    assert done.exit_code == 4, done.output
    assert "nothing was released" in done.stderr


@pytest.mark.long
def test_a_page_that_stays_refused_offers_no_second_try(guarded: ConsoleApp, tokens: Tokens) -> None:
    browser = guarded.browser()
    browser.log_in(tokens.viewer)
    assert "ask an admin for another role" in browser.get("/tokens").text
    for path, status in (("/tokens", 403), ("/jobs/none", 404), ("/tasks?limit=many", 400)):
        page = browser.get(path)
        assert (page.status, "Try again" in page.text) == (status, False)

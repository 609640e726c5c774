"""The search in the list of jobs covers whole definitions, as far as its user may read them."""

import pytest

from common.features.schedules.schedule import Schedule
from stage5_ops.access.tokens.operations import issue
from tests.stage5.automation.jobs.console.sample_jobs import put
from tests.stage5.automation.jobs.console.test_list import listed
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend

pytestmark = pytest.mark.long

NOTIFY = {"url": "https://chat.example.com/room-7", "headers": {"X-Key": "sesame"}}


def test_all_fields_are_searched_and_the_line_is_shown(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "dump", {"title": "Nightly", "task": {"content": 'cd /srv\npsql -h "PG-main" <a.sql'}})
    put(backend, "flow", {"workflow": {"tasks": {"load": {"content": "echo 对账", "env": {"PGHOST": "pg-main"}}}}})
    put(backend, "damaged", {"task": {"content": "date"}})
    backend.redis.hset("job:damaged", "spec", "{")
    line = {"cron": "@daily", "task": {"content": "date", "labels": {"db": "pg-main"}}}
    backend.service.put_schedule("line", Schedule.of(line), "ann")
    page = browser.get("/jobs?search=pg-main").text
    assert listed(page) == ["flow", "/schedules/line", "dump"]
    assert ">PGHOST: pg-main<" in page
    assert "&lt;a.sql<" in page
    for search, job in (("nightly pg-main", "dump"), ('"pg-main"', "dump"), ("对账", "flow"), ("damaged", "damaged")):
        assert listed(browser.get(f"/jobs?search={search}").text) == [job]


def test_each_role_finds_only_what_it_may_read(guarded: ConsoleApp, backend: ConsoleBackend) -> None:
    task = {"content": "psql", "notify": NOTIFY}
    put(backend, "dump", {"workflow": {"tasks": {"env": task}}, "schedule": {"cron": "@daily", "notify": [NOTIFY]}})
    backend.service.put_schedule("line", Schedule.of({"cron": "@daily", "task": task}), "ann")
    words = ["dump", "psql", "chat.example", "room-7", "sesame"]
    for role, readable in (("admin", words[:4]), ("viewer", words[:3]), ("runner", words[:1])):
        token = issue(backend.service, f"a-{role}", role, None, "cli", jobs=["*"] if role == "runner" else [])["token"]
        browser = guarded.browser()
        browser.log_in(token)
        for word in words:
            assert bool(listed(browser.get(f"/jobs?search={word}").text)) == (word in readable), (role, word)
            answer = browser.get(f"/api/v1/jobs?containing={word}", Authorization=f"Bearer {token}")
            if role == "runner":
                assert answer.status == 403
                assert "the role runner; this needs the role viewer" in answer.text
            else:
                assert ("dump" in answer.text) == (word in readable), (role, word)
        assert ("room-7" in browser.get("/jobs?search=chat.example").text) == ("room-7" in readable)

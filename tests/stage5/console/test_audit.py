"""The audit log in the console: changes and refusals, for admins only."""

import html
import json
import re

import pytest
from selenium.webdriver import Chrome

from common.domain.result import Reason, failure
from common.features.audit.entry import AuditEntry
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, allow_jobs, put
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, MakeApi, Tokens
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long


def rows(page: str) -> list[list[str]]:
    """Return the sentences of each row."""
    found = (re.findall(r"<p title=.*?</p>", row) for row in page.split("<tr data-key")[1:])
    return [[html.unescape(re.sub("<[^>]*>", "", sentence)) for sentence in row] for row in found]


def test_only_admins_see_who_changed_what(guarded: ConsoleApp, tokens: Tokens) -> None:
    operator, admin = guarded.browser(), guarded.browser()
    operator.log_in(tokens.operator)
    operator.post("/tasks/new", name="hello", content="echo hi")
    assert 'href="/audit"' not in operator.get("/").text
    assert operator.get("/audit").status == 403
    guarded.app.refusals.step()
    admin.log_in(tokens.admin)
    response = admin.get("/audit").text
    assert 'href="/audit" aria-current="page"' in response
    assert "the-operator" in response
    assert "FORBIDDEN" in response
    assert "FORBIDDEN" not in admin.get("/audit?verb=task.submit&since=2026-01-01").text
    assert "No entries" in admin.get("/audit?until=2026-01-01").text


def test_one_request_is_one_row(browser: Browser, backend: ConsoleBackend) -> None:
    allow_jobs(backend)
    text = "\n---\n".join(f"{{jobId: {name}, task: {{content: date}}}}" for name in "abcdefg")
    browser.client.post("/api/v1/apply", json={"source": "ops", "files": [{"name": "jobs.yaml", "text": text}]})
    browser.client.delete("/api/v1/jobs/a")
    page = browser.get("/audit").text
    assert rows(page) == [["Removed the job a"], ["Applied the files of ops", "Saved 7 jobs (a, b, c, d, e, …)"]]
    assert 'href="/jobs/g"' in page


def test_pages_end_between_requests(browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.system.pages.audit_rows.SHOWN", 2)
    requests = zip("abcdefg", "1122322", strict=True)
    backend.store.audit([AuditEntry("job.put", [job], "api/ann", request_id=request) for job, request in requests])
    page = browser.get("/audit").text
    assert rows(page) == [["Saved 4 jobs (c, d, f, g)"], ["Saved the job e"]]
    (following,) = re.findall(r'rel="next" href="([^"]+)"', page)
    assert rows(browser.get(following).text) == [["Saved 2 jobs (a, b)"]]


def test_a_reused_request_id_hides_no_user_or_time(browser: Browser, backend: ConsoleBackend) -> None:
    for by, at in (("api/ann", "2020-01-01T00:00:00.000Z"), ("api/ann", ""), ("api/bob", "")):
        backend.store.audit([AuditEntry("job.put", ["a"], by, request_id="same", at=at)])
    assert len(rows(browser.get("/audit").text)) == 3


def test_sentences_give_each_id_its_meaning(browser: Browser, backend: ConsoleBackend) -> None:
    entries = {
        "Started the job report (run r1)": AuditEntry("job.run", ["report", "r1"]),
        "Started the repair r2": AuditEntry("repair.start", ["r2"]),
        "bookmark.put <b>{n}": AuditEntry("bookmark.put", ["<b>{n}"]),
    }
    backend.store.audit(list(entries.values()))
    assert rows(browser.get("/audit").text) == [[sentence] for sentence in reversed(entries)]


def test_uses_of_secrets_are_listed_only_on_request(browser: Browser, backend: ConsoleBackend) -> None:
    use = AuditEntry("secret.use", ["r1", "attempt:1", "db", "key"])
    backend.store.audit([AuditEntry("job.put", ["report"]), *[use] * 250])
    page = browser.get("/audit").text
    assert rows(page) == [["Saved the job report"]]
    (link,) = re.findall(r'id="routine" href="([^"]+)"', page)
    for path in (link, "/audit?id=db"):
        assert rows(browser.get(path).text)[0] == ["Used 2 secrets (db, key) for r1, attempt:1"]


def test_a_pause_has_its_reason(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "report", PLAIN)
    browser.post("/jobs/pause", one="report", reason="<b>bank</b> is down")
    assert "&lt;b&gt;bank&lt;/b&gt; is down" in browser.get("/audit").text
    entries = json.loads(browser.get("/api/v1/audit").text)["entries"]
    assert [entry["reason"] for entry in entries] == ["<b>bank</b> is down", None]


def test_a_run_without_followers_says_so_in_both_languages(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "report", PLAIN)
    for followers in (True, False):
        browser.client.post("/api/v1/jobs/report/runs", json={"followers": followers})

    (alone,), (usual,), *_ = rows(browser.get("/audit").text)

    assert alone.endswith(", without followers")
    assert "followers" not in usual
    assert rows(browser.get("/audit", **{"Accept-Language": "zh-CN"}).text)[0][0].endswith("，不启动后续作业")


def test_a_change_says_what_was_asked_for(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "report", PLAIN)
    requests = {
        "tokens": {"name": "sales", "role": "runner", "jobs": ["report"], "days": 30},
        "join-tokens": {"labels": {"role": "db"}, "uses": 2},
        "problems:silence": {"problemId": "archive-failing", "seconds": 3600},
    }
    for path, body in requests.items():
        assert browser.client.post(f"/api/v1/{path}", json=body).status_code < 300
    entries = json.loads(browser.get("/api/v1/audit").text)["entries"]
    details = {entry["verb"]: entry["details"] for entry in entries}
    assert details["token.create"] == {"role": "runner", "jobs": "report", "validDays": 30}
    assert details["join-token.create"].items() >= {"labels": "role=db", "uses": 2}.items()
    assert details["problem.silence"] == {"seconds": 3600}


def test_the_log_shows_a_role_and_a_note_and_no_codes(
    chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend
) -> None:
    api = make_api()
    payout = {"params": {"day": {"type": "date", "default": "today"}}, "schedule": {"cron": "@daily"}}
    put(backend, "payout", PLAIN | payout)
    run_id = backend.service.run_schedule("payout", "ann").document["taskId"]
    backend.ends(backend.run(run_id), failure(Reason.EXIT_CODE, "exit code 1", exit_code=1))
    requests = {
        "tokens": {"name": "bob", "role": "operator"},
        "open-work/close": {"jobId": "payout", "note": "<b>paid</b> at the bank"},
    }
    for path, body in requests.items():
        assert api.test_client().post(f"/api/v1/{path}", json=body).status_code < 300
    backend.store.audit(
        [
            AuditEntry("refused", problem="BAD_SIGNATURE"),
            AuditEntry("refused", problem="ALREADY_DONE"),
            AuditEntry("problem.silence", ["notifications-failing:secret:dts.chat"]),
        ]
    )
    page = Page(chrome, api)
    page.open("/audit")
    for text in ("Role: operator", "Note: <b>paid</b> at the bank", "Wrong signature", "not delivered: Team's chat"):
        page.shows("tbody", text)
    page.open("/language?to=zh-CN&back=/audit")
    for text in ("角色： operator", "备注： <b>paid</b> at the bank", "签名错误", "通知无法送达：团队群聊"):
        page.shows("tbody", text)
    assert not re.search("BAD_SIGNATURE|ALREADY_DONE|notifications-failing", page.text("main"))

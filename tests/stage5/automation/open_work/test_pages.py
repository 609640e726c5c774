"""The console lists open work once, repairs it, and asks before it does work twice."""

import html
import re

import pytest
from redis import Redis

from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.history.runs.causes import cause_key
from stage5_ops.history.runs.recent import Cause
from tests.stage5.automation.jobs.flows.stepped import workflow
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, SAME_DAY, TUESDAY, Nights
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, PageResponse, Tokens
from tests.stage5.console.conftest import browser as browser  # noqa: PLC0414
from tests.stage5.console.conftest import guarded as guarded  # noqa: PLC0414
from tests.stage5.console.conftest import make_api as make_api  # noqa: PLC0414
from tests.stage5.console.conftest import tokens as tokens  # noqa: PLC0414
from tests.stage5.console.sample_schedules import failed

pytestmark = pytest.mark.long

WEDNESDAY = "2026-06-03"
QUESTION = "Do this work again?"


@pytest.fixture
def nights(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> Nights:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    monkeypatch.setattr("stage5_ops.console.caching_service.WITHIN", 30)
    nights = Nights(redis)
    nights.nightly("pay", params=DAY, schedule=NIGHTLY | {"overlap": "skip"})
    nights.nightly("sync")
    return nights


@pytest.fixture
def backend(nights: Nights) -> ConsoleBackend:
    return nights.backend


def close_first(browser: Browser, path: str, note: str) -> PageResponse:
    """Send the page that closes work, with a tick in its first row only."""
    page = browser.get(path).text
    first, *_ = re.findall(r'name="close" value="([^"]+)"', page)
    return browser.post("/days/close", shown=first, close=first, note=note)


def hidden(page: str) -> dict[str, str]:
    """Return the hidden fields of a page, and the ticked rows of a plan."""
    fields = re.findall(r'type="hidden" name="([^"]+)" value="([^"]*)"', page)
    # As in a browser with scripts, only the ticks of rows count.
    fields = [field for field in fields if field[0] != "ticked-group"]
    if keys := re.findall(r'name="keys" value="([^"]+)" checked', page):
        fields.append(("keys", " ".join(keys)))
    return {name: html.unescape(value) for name, value in fields}


def repair(nights: Nights, browser: Browser, plan: str) -> list[str]:
    """Start a plan, one run at a time, and return what has run."""
    started = browser.post("/repairs", **hidden(plan), **{"one-at-a-time": "on"})
    ran: list[str] = []
    for _ in range(6):
        Repairer(nights.store).step()
        assert len(nights.ready()) <= 1
        ran += nights.ready()
        nights.finish_all()
    assert "Repair ended" in browser.followed(started).text
    return ran


def test_a_repair_says_that_it_was_joined_and_what_stays_open(nights: Nights, browser: Browser) -> None:
    nights.fail("pay", MONDAY)
    nights.fail("sync", MONDAY)
    plan = browser.get("/repairs/new?job=pay").text
    browser.post("/repairs", **hidden(plan), **{"one-at-a-time": "on"})
    joined = browser.post("/repairs", **hidden(plan))
    assert "already under way" in browser.followed(joined).text
    repair(nights, browser, plan)
    assert "Missing runs: 1." in browser.followed(joined).text


def test_an_unticked_row_does_not_run(nights: Nights, browser: Browser) -> None:
    nights.fail("pay", MONDAY)
    nights.miss("pay", TUESDAY, TUESDAY)
    nights.undone()
    form = hidden(browser.get("/repairs/new").text) | {"keys": ""}
    assert "No row was ticked" in browser.post("/repairs", **form).text

    plan = browser.get(f"/repairs/new?day=pay/{TUESDAY}").text
    assert len(repair(nights, browser, plan)) == 1
    assert nights.undone() == [f"pay {MONDAY} failed"]


def test_removing_a_job_names_its_open_work(nights: Nights, browser: Browser) -> None:
    nights.fail("pay", MONDAY)
    assert 'id="delete" name="ask"' in browser.get("/jobs/pay/definition").text
    assert "open work" not in browser.post("/jobs/sync/delete", revision="1", ask="1").text
    question = browser.post("/jobs/pay/delete", revision="1", ask="1").text
    assert "Missing runs of this job: 1." in question
    assert f"day={MONDAY}" in question
    assert nights.owed() == [f"pay {MONDAY}"]
    assert f"pay#1 {MONDAY}" in browser.followed(browser.post("/jobs/pay/delete", **hidden(question))).text


def test_only_a_date_that_a_person_chose_is_a_change_since_the_last_success(nights: Nights, browser: Browser) -> None:
    nights.follower("receipt", "pay", SAME_DAY, params=DAY)
    for day in (MONDAY, TUESDAY):
        scheduled = nights.fire("pay", day)
        nights.finish(scheduled)
        follower = nights.follow()
        nights.finish(follower)
    for run in (scheduled, follower):
        page = browser.get(f"/tasks/{run}").text
        assert ("<ins" in page, "Only the date is different." in page) == (False, True)
    chosen = nights.again("pay", day=MONDAY)
    assert f'<ins class="text">{MONDAY}</ins>' in browser.get(f"/tasks/{chosen}").text


def test_an_undone_day_needs_attention_until_it_is_closed(nights: Nights, browser: Browser) -> None:
    monday = nights.fail("pay", MONDAY)
    nights.finish(nights.fire("pay", TUESDAY))
    # Otherwise, all nights from June until today would be overdue.
    nights.skip_to("pay", int(nights.store.now()) + 60)
    nights.service.pause_schedule("pay", "ann")
    page = browser.get("/").text
    assert "<h1>1 run is missing<" in page
    assert "Recovered" not in page
    work_id = nights.open()[0]["workId"]
    assert "Write a note" in close_first(browser, "/jobs/pay/close", " ").text
    assert "Select the work" in browser.post("/days/close", shown=f"pay/{work_id}", note="paid").text
    page = browser.followed(close_first(browser, "/jobs/pay/close", "<b>by cheque")).text
    assert "is missing<" not in page
    assert "&lt;b&gt;by cheque" in browser.post(f"/tasks/{monday}/retry").text
    assert nights.ready() == []


def test_the_address_of_a_cause_repairs_only_its_jobs(nights: Nights, browser: Browser) -> None:
    nights.nightly("other")
    other = nights.fail("other", MONDAY)
    runs = []
    for job_id, day in (("pay", MONDAY), ("sync", TUESDAY), ("pay", WEDNESDAY)):
        runs.append(nights.fire(job_id, day))
        nights.backend.ends(nights.backend.run(runs[-1]), failed(2, "Error: db1 is down"))
    cause = Cause(
        taskId="", agent="", reason="EXIT_CODE", exitCode=2, result="Error: db1 is down", error="", recovered=False
    )
    link = f"/repairs/new?cause={cause_key(cause)}"
    assert repair(nights, browser, browser.get(link).text) == runs
    assert "No missing run has this error" in browser.followed(browser.get(link)).text
    nights.finish(nights.run("sync"))
    listed = re.findall('<tr data-key="([^"]+)"', browser.get("/runs?status=FAILED&retried=true").text)
    assert sorted(listed) == sorted([other, *runs])


@pytest.mark.parametrize("ticked", [True, False])
def test_a_bulk_retry_runs_each_open_work_once(nights: Nights, browser: Browser, ticked: bool) -> None:
    pays = [nights.fail("pay", day) for day in (MONDAY, TUESDAY)]
    syncs = [nights.fail("sync", day) for day in (MONDAY, TUESDAY, WEDNESDAY)]
    nights.finish(nights.run("pay", day=MONDAY))
    chosen = {"task": pays + syncs} if ticked else {"all": "runs", "query": "status=FAILED"}
    plan = browser.post("/tasks/retry", **chosen).text
    assert nights.ready() == []
    assert plan.count('class="why-not"') == 3
    assert repair(nights, browser, plan) == [pays[1], syncs[2]]


def test_a_bulk_retry_of_runs_by_hand_proposes_one_for_each_day(nights: Nights, browser: Browser) -> None:
    runs = []
    for day in (MONDAY, MONDAY, TUESDAY):
        runs.append(nights.run("pay", day=day))
        nights.finish(runs[-1], ok=False)
    proposed = re.findall('value="([^"]+)" checked', browser.post("/tasks/retry", task=runs).text)
    assert nights.ready() == []
    browser.post("/tasks/retry", task=proposed, confirmed="yes")
    assert nights.ready() == sorted([runs[0], runs[2]])


# Before 02:00, a manual run for today would be only a trial, which a run of the schedule may repeat.
@pytest.mark.usefixtures("midday")
def test_each_way_to_repeat_a_day_asks_first(nights: Nights, browser: Browser) -> None:
    nights.nightly("flow", params=DAY, workflow=workflow({"a": {}}))
    run = nights.fire("flow", MONDAY)
    nights.finish(f"{run}.a", ok=False)
    nights.run("flow", day=MONDAY)
    assert "Under way in #2" in browser.post(f"/workflows/{run}/retry").text
    nights.run("flow")
    nights.finish_all()
    for path in (f"/workflows/{run}", "/jobs/flow", "/runs"):
        assert "Done by #2" in browser.get(path).text
    for path in (f"/workflows/{run}/retry", f"/tasks/{run}.a/retry", "/tasks/retry", "/schedules/flow/run"):
        assert QUESTION in browser.post(path, workflow=run).text, path
    question = browser.post("/jobs/flow/run", revision="1", **{"param-day": MONDAY}).text
    assert QUESTION in question
    assert nights.ready() == []
    browser.post("/jobs/flow/run", **hidden(question), confirmed="yes")
    retry = f"/workflows/{run}/retry"
    browser.post(retry, **hidden(browser.post(retry).text), confirmed="yes")
    assert len(nights.ready()) == 2


def test_a_backfill_leaves_out_a_day_that_ran_by_hand(nights: Nights, browser: Browser) -> None:
    path = "/jobs/pay/backfill"
    assert "not the times at which it runs" in browser.followed(browser.get("/schedules/pay/backfill")).text
    outdated = browser.get(f"{path}?from={MONDAY}&until={WEDNESDAY}").text
    nights.finish(nights.run("pay", day=TUESDAY))
    page = browser.followed(browser.post(path, **hidden(outdated))).text
    assert ("Missing runs: 2" in page, "done by pay#1" in page) == (True, True)
    assert "Backfill under way" in browser.followed_to_end(browser.post(path, **hidden(page))).text
    Repairer(nights.store).step()
    assert nights.ready() == ["pay.20260601T020000Z"]


def test_the_first_page_of_a_backfill_asks_how_many_runs_go_at_once(nights: Nights, browser: Browser) -> None:
    assert 'type="number" name="at-once" value=""' in browser.get("/jobs/pay/backfill").text
    plan = browser.get(f"/jobs/pay/backfill?from={MONDAY}&until={WEDNESDAY}&at-once=2").text
    assert 'type="number" name="at-once" value="2"' in plan
    browser.post("/jobs/pay/backfill", **hidden(plan))
    Repairer(nights.store).step()
    assert len(nights.ready()) == 2


def test_a_backfill_counts_a_day_of_which_only_one_step_is_done(nights: Nights, browser: Browser) -> None:
    steps = {"pay": {"job": "pay"}, "send": {"content": "./send", "needs": ["pay"]}}
    nights.put_job({"jobId": "night", "workflow": {"tasks": steps}, "schedule": {"cron": "0 3 * * *"}})
    nights.finish(nights.run("pay", day=MONDAY))
    assert "Missing runs: 1" in browser.get(f"/jobs/night/backfill?from={MONDAY}").text
    assert browser.get("/jobs/night/backfill?from=soon").status == 400


def test_a_job_whose_work_is_closed_is_not_failing(nights: Nights, browser: Browser) -> None:
    nights.fail("pay", MONDAY)
    assert 'data-key="pay"' in browser.get("/jobs?failing=1").text
    OpenWorkStore(nights.store).close("pay", None, "paid at the bank", "ann")
    assert 'data-key="pay"' not in browser.get("/jobs?failing=1").text


def test_a_viewer_sees_open_work_without_its_buttons(nights: Nights, guarded: ConsoleApp, tokens: Tokens) -> None:
    run = nights.fail("pay", MONDAY)
    viewer = guarded.browser()
    viewer.log_in(tokens.viewer)
    for path in ("/", "/jobs/pay", f"/tasks/{run}"):
        page = viewer.get(path).text
        assert re.search(">Missing<|1 run is missing|1 missing", page)
        assert not re.search("/repairs/new|/close", page)


def test_pages_name_the_work_that_a_pause_has_left_out(nights: Nights, browser: Browser) -> None:
    nights.nightly("report", params=DAY)
    nights.fail("pay", MONDAY)
    for job_id in ("pay", "report"):
        nights.leave_out(job_id, TUESDAY)
        (pause,) = nights.pauses.pauses()["pauses"]
        resumed = browser.post(f"/pauses/{pause['pauseId']}/resume", all="yes")
        assert f"day={TUESDAY}" in browser.followed(resumed).text
    assert "Job paused</b>" in browser.get("/repairs/new?cause=paused").text
    closing = browser.get("/jobs/report/close").text
    assert "job paused</small>" in closing
    assert "(ann: upgrade)" in closing
    assert 'href="/repairs/new?cause=paused"' in browser.get(f"/pauses/{pause['pauseId']}").text


@pytest.mark.parametrize(
    ("once", "warning"), [({}, "can run again unless you close it"), ({"once": ["day"]}, "may have been done")]
)
def test_the_page_of_a_manual_run_cancels_it_and_closes_its_day(
    nights: Nights, browser: Browser, once: dict[str, list[str]], warning: str
) -> None:
    nights.nightly("hang", params=DAY, **once)
    run = nights.run("hang", day=MONDAY)
    nights.backend.run(run)
    assert f"If you cancel this run, hang {MONDAY} {warning}" in browser.get(f"/tasks/{run}").text

    assert "Closed: 1." in browser.followed(browser.post(f"/tasks/{run}/cancel", note="paid in psql")).text

    assert nights.state(run)["closed"]
    assert "nothing to close" in browser.followed(browser.post(f"/tasks/{run}/cancel", note="once more")).text


def test_a_cancel_that_comes_too_late_still_closes_the_day(nights: Nights, browser: Browser) -> None:
    browser.post(f"/tasks/{nights.fail('pay', MONDAY)}/cancel", note="paid in psql")
    assert nights.undone() == []


def test_pages_show_the_kind_of_a_job_and_its_undone_days(nights: Nights, browser: Browser) -> None:
    nights.miss("pay", MONDAY, MONDAY)
    assert nights.undone() == [f"pay {MONDAY} missed"]
    run = nights.fire("pay", TUESDAY)
    assert f"If you cancel this run, pay {TUESDAY} stays undone" in browser.get(f"/tasks/{run}").text
    assert "This work stays undone" in browser.followed(browser.post(f"/tasks/{run}/cancel")).text
    browser.post(f"/tasks/{nights.fire('pay', WEDNESDAY)}/cancel", note="holiday")

    assert nights.undone() == [f"pay {MONDAY} missed", f"pay {TUESDAY} cancelled"]
    assert {"missed", "cancelled"} <= set(re.findall("<small>(.*?)</small>", browser.get("/jobs/pay/close").text))
    for day, reason in ((MONDAY, "missed"), (TUESDAY, "cancelled")):
        assert re.search(f'{day}: [^"]*{reason}', browser.get(f"/days?job=pay&until={TUESDAY}").text)
    assert "To change that, write <code>repair: last</code>" in browser.get("/jobs/pay").text


@pytest.mark.parametrize(
    ("path", "form"),
    [
        ("/jobs/flow/run", {"revision": "1", "param-day": MONDAY}),
        ("/workflows/{run}/retry", {}),
        ("/tasks/{run}.a/retry", {}),
        ("/tasks/retry", {"workflow": "{run}"}),
        ("/workflows/{run}/repeat", {}),
        ("/workflows/{run}/rerun", {"from": "a"}),
    ],
)
def test_with_once_only_a_yes_to_the_refusal_repeats_a_day(
    nights: Nights, browser: Browser, path: str, form: dict[str, str]
) -> None:
    nights.nightly("flow", params=DAY, once=["day"], workflow=workflow({"a": {}}))
    run = nights.fire("flow", MONDAY)
    nights.finish(f"{run}.a", ok=False)
    nights.run("flow", day=MONDAY)
    nights.finish_all()
    path = path.format(run=run)
    form = {name: value.format(run=run) for name, value in form.items()}

    question = browser.post(path, **form).text
    # This yes was given before the day was done, for example to a question about a follower.
    refusal = browser.post(path, **form, confirmed="yes").text

    for page in (question, refusal):
        assert QUESTION in page
        assert "flow#2" in page
        assert "unless you insist" in page
    assert hidden(question)["again"] == hidden(refusal)["again"]
    assert nights.ready() == []
    browser.post(path, **hidden(question), confirmed="yes")
    assert len(nights.ready()) == 1
    assert "Insisted on doing work of" in browser.get("/audit").text


def test_a_job_shows_its_once_and_its_schedule_asks_before_a_second_run(nights: Nights, browser: Browser) -> None:
    nights.nightly("pay", params=DAY, once=["day"])
    nights.run("pay")
    assert "only one run may succeed for the same values of day" in browser.get("/jobs/pay").text
    refusal = browser.post("/schedules/pay/run").text
    assert "pay#1 is doing this work" in refusal
    assert QUESTION in refusal

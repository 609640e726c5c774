"""The same programs give the same results and errors in the test mode and with a real server."""

import asyncio
import re
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from dts_client import Client, DtsError, TaskFailed, submittable
from dts_client.function_task import default_client
from dts_client.testing import LocalTasks
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long


def step_in_two_workflows(shop: Any) -> Any:
    first = shop.share.step(2)
    shop.same.step(first).submit()
    return shop.share.step(first).submit()


def same_id_twice(shop: Any) -> Any:
    once = shop.same.options(task_id="local-once")
    assert once.submit(1).created_at == once.submit(1).created_at
    return once.submit(2)


def by_hand(shop: Any) -> Any:
    def step(**fields: Any) -> dict[str, Any]:
        return {"content": shop.same, **({} if "params" in fields else {"args": [0]}), **fields}

    tasks = {
        "build": step(args=[{"tags": ["v1"], "changed": False}]),
        "part": step(params={"value": {"task": "build", "at": "/tags/0"}}),
        "equal": step(only_if={"task": "part", "equals": "v1"}),
        "not-equal": step(only_if={"task": "part", "notEquals": "v1"}),
        "not-other-type": step(only_if={"task": "build", "at": "/changed", "notEquals": "no"}),
        "may-fail": step(only_if={"task": "part"}, allow_failure=True),
        "goes-on": step(params={"value": {"task": "may-fail", "default": 1}}),
        "no-boolean": step(only_if={"task": "part"}),
        "skipped": step(only_if={"task": "build", "at": "/changed"}),
        "other-type": step(only_if={"task": "build", "at": "/changed", "equals": "no"}),
        "by-default": step(only_if={"task": "skipped", "default": True}),
        "no-default": step(params={"value": {"task": "skipped", "default": {"task": "uses-skipped"}}}),
        "after-skipped": step(needs="skipped"),
        "uses-skipped": step(params={"value": {"task": "skipped"}}),
        "missing": step(params={"value": {"task": "build", "at": "/tags/1"}}),
        "after-failure": step(needs="missing"),
        "rollback": step(needs="after-failure", when="failure"),
        "undoes-build": step(needs="missing", undoes="build", when="failure"),
        "undoes-nothing": step(undoes="after-failure", when="failure"),
        "cleans-up-build": step(needs="missing", undoes="build", when="always"),
        "cleans-up-nothing": step(undoes="after-failure", when="always"),
        "no-rollback": step(needs="build", when="failure"),
    }
    client = default_client()
    ended = client.wait_for_workflow(client.submit_workflow(tasks))
    steps = sorted((task["name"], task["status"], task["needs"], task["error"]) for task in ended["tasks"])
    return ended["status"], steps


def stopped(shop: Any) -> Any:
    task = shop.share.map([1, 0, 2]).options(at_once=1, stop_after=1).submit()
    return sorted(default_client().wait_for_workflow(task.workflow)["counts"].items())


async def from_coroutine(shop: Any) -> Any:
    return shop.own_loop.submit()


def with_defaults(shop: Any) -> Any:
    always, failed = shop.same.options(when="always"), shop.share.step(0)
    items = always.step(failed.value_or(shop.same.step([1, 0, 4]).value_or([])))
    return always.step(shop.share.map(items).value_or(None)).submit()


def mixed_list(shop: Any) -> Any:
    once, failed = shop.share.step(2), shop.share.step(0).options(allow_failure=True)
    return shop.same.step([once, None, failed.value_or("none"), shop.share.map([3, 4]), {"a": 1}, once]).submit()


def typed_steps(shop: Any) -> Any:
    one = shop.Price(Decimal(1))
    quarters = shop.split.map(shop.split.map([one, one]))
    failed = shop.split.step(one, 0).options(allow_failure=True)
    no_items = shop.split.map([one], 0).options(allow_failure=True)
    sums = [shop.total.step(quarters), shop.total.step(no_items.value_or(one))]
    return shop.total.step([*sums, one, failed.value_or(one)]).submit()


def lookalikes(shop: Any) -> Any:
    mark, mail = {"$dts": "decimal", "value": "1"}, {"from": "ann"}
    got = shop.same.step([shop.same.step(mark), shop.same.map([mark]), mark, mail, Decimal(1)]).submit().get(120)
    return got == [mark, [mark], mark, mail, Decimal(1)]


def handler(shop: Any, work: Any) -> Any:
    return shop.same.step("handled").after(work).options(when="failure")


def fallback(shop: Any) -> Any:
    work = shop.share.step(0)
    return shop.same.step(work.value_or(handler(shop, work))).options(when="always").submit()


def polled(task: Any) -> str:
    until(task.ready)
    return str(task.status)


CASES: dict[str, tuple[Callable[[Any], Any], str]] = {
    "a call": (lambda shop: shop.share.submit(3, of=21), "^7$"),
    "a polled call": (lambda shop: polled(shop.share.submit(1)), "SUCCESS"),
    "a polled failure of an item": (lambda shop: polled(shop.add_up.step(shop.share.map([0])).submit()), "FAILED"),
    "a polled handler without work": (lambda shop: polled(handler(shop, shop.share.step(1)).submit()), "SUCCESS"),
    "a traceback": (lambda shop: shop.share.submit(0), r"call last\):\\n  local_shop.py"),
    "an async traceback": (lambda shop: shop.variable.submit("UNSET"), r"call last\):\\n  local_shop.py"),
    "a tuple": (lambda shop: shop.same.submit((1, "é")), r"\[1, 'é'\]"),
    "a coroutine": (lambda shop: shop.variable.options(env={"SHOP": "open"}).submit("SHOP"), "^'open'$"),
    "a loop in a loop": (lambda shop: asyncio.run(from_coroutine(shop)), "^'awaited'$"),
    "variables": (lambda shop: shop.surroundings.step(shop.write_report.step()).submit(), "report.txt': 'sold'"),
    "variables of an item": (lambda shop: shop.surroundings.map(shop.same.step([1])).submit(), "same/status"),
    "an exception": (lambda shop: shop.share.submit(0), "ZeroDivisionError.*of // people"),
    "retries": (lambda shop: shop.third_time.options(retries=2, retry_on=[ConnectionError]).submit([]), r"^\['3'\]"),
    "too few retries": (lambda shop: shop.third_time.options(retries=1).submit([]), "attempt 2"),
    "no retry": (lambda shop: shop.third_time.options(retries=2, retry_on=[KeyError]).submit([]), "attempt 1"),
    "exit": (lambda shop: shop.leave.submit(3), "TaskFailed.*code 3"),
    "no name": (lambda _: default_client().call(lambda: 1), "InvalidTask.*top level"),
    "a wrong argument": (lambda shop: shop.share.submit(), "TypeError.*share"),
    "an argument is not JSON": (lambda shop: shop.same.submit(range(1)), "InvalidTask.*same.*no type range"),
    "a large argument": (lambda shop: shop.same.submit("x" * 1_000_001), "InvalidTask.*1,000,000"),
    "a date": (lambda shop: shop.new_year.submit(), r"^datetime\.date"),
    "a result is not JSON": (lambda _: submittable(retries=1)(range).submit(1), "no type range.*not retried"),
    "a large result": (lambda shop: shop.repeated.submit(70_000), "repeated.*65,536"),
    "a large item": (lambda shop: shop.repeated.map([70_000]).submit(), "repeated.*65,536"),
    "large items": (lambda shop: shop.repeated.map([2_200_000] * 2).options(returns="json").submit(), "4,194,304"),
    "a large value of a step": (lambda shop: shop.add_up.step(shop.repeated.step(40_000, [1])).submit(), "^40000$"),
    "a fan-out": (lambda shop: shop.add_up.step(shop.share.map(shop.same.step([1, 2, 3]))).submit(), "^22$"),
    "no items": (lambda shop: shop.share.map([]).submit(), r"^\[\]$"),
    "an item like a reference": (lambda shop: shop.same.map([{"task": "x"}]).submit(), r"^\[{'task': 'x'}\]$"),
    "a failed item": (lambda shop: shop.add_up.step(shop.share.map([1, 0])).submit(), r"share\.1.*ZeroDivisionError"),
    "not a list": (lambda shop: shop.share.map(shop.same.step(1)).submit(), "is not a list"),
    "too many items": (lambda shop: shop.share.map(shop.repeated.step(10_001, [1])).submit(), "10,001 items"),
    "defaults": (with_defaults, r"^\[12, None, 3\]$"),
    "a default is not JSON": (lambda shop: shop.same.step(1).value_or(range(1)), "InvalidTask.*value_or"),
    "typed steps": (typed_steps, r"^Price\(amount=Decimal\('3.50'\)\)$"),
    "enums beside marks": (lambda shop: shop.by_size.step(shop.by_size.step({shop.Size.BIG: b""})).submit(), "^{<Size"),
    "enums in plain JSON": (lambda shop: shop.by_size.submit({shop.Size.BIG: 1}), "^{<Size.BIG: 'big'>: 1}"),
    "enums without a class": (lambda shop: shop.any_size.submit(Decimal(1)), "^{'big': Decimal"),
    "a task as an argument": (lambda shop: shop.same.step([shop.share.submit(1)]), r"InvalidTask.*\.step\("),
    "a set as items": (lambda shop: shop.share.map(shop.same.step({1})).submit(), "not a set"),
    "a handler without after": (
        lambda shop: shop.same.step(shop.share.step(0).value_or(1)).options(when="failure").submit(),
        r"requires `needs`.*\.after",
    ),
    "a handler by its id": (
        lambda shop: default_client().result_of(handler(shop, shop.share.step(1)).submit().task_id, 120),
        "^None$",
    ),
    "a typed map": (lambda shop: shop.split.map([shop.Price(Decimal(4))]).submit(), r"^\[Price.*'2'"),
    "a date in TASK_NEEDS": (lambda shop: shop.surroundings.step(shop.new_year.step()).submit(), "returned': '\"2030"),
    "values like marks": (lookalikes, "^True$"),
    "an item without a class": (lambda shop: shop.same.map([shop.Price(1)]), r"InvalidTask.*items\[0\].*nnotat"),
    "a default without a class": (lambda shop: shop.same.step(shop.share.step(1).value_or(shop.Price(1))), "nnotat"),
    "a result without a class": (lambda shop: shop.same.step(shop.total.step([])).submit(), "TaskFailed.*nnotat"),
    "a list of steps": (mixed_list, r"^\[6, None, 'none', \[4, 3\], {'a': 1}, 6\]$"),
    "a failure in a list": (lambda shop: shop.add_up.step([1, shop.share.step(0)]).submit(), "ZeroDivisionError"),
    "a list for items": (lambda shop: shop.repeated.map([2], (shop.share.step(2), 1)).submit(), r"\[\[6, 1, 6, 1\]\]"),
    "a large list": (lambda shop: shop.same.step([shop.repeated.step(2_200_000) for _ in "ab"]).submit(), "4,194,304"),
    "a handler is not needed": (lambda shop: handler(shop, shop.share.map([1])).submit(), "^None$"),
    "a handler runs": (lambda shop: handler(shop, shop.share.map([1, 0])).submit(), r"share\.1.*ZeroDivisionError"),
    "a handler fails": (
        lambda shop: shop.leave.step(3).after(shop.share.step(0)).options(when="failure").submit(),
        "ZeroDivisionError",
    ),
    "two handlers are not needed": (lambda shop: shop.same.step(handler(shop, shop.share.step(1))).submit(), "^None$"),
    "two handlers run": (lambda shop: shop.same.step(handler(shop, shop.share.step(0))).submit(), "ZeroDivisionError"),
    "a handler as a fallback": (fallback, "^'handled'$"),
    "a stopped fan-out": (stopped, "'CANCELLED', 1.*'FAILED', 2.*'SUCCESS', 1"),
    "a step in two workflows": (step_in_two_workflows, "InvalidTask.*share.*another workflow"),
    "an id twice": (same_id_twice, "Rejected.*other fields"),
    "an unknown need": (lambda shop: shop.same.options(needs=["none"]).submit(1), "there is no task none"),
    "a workflow by hand": (by_hand, "'rollback', 'SUCCESS'.*'uses-skipped', 'CANCELLED'"),
}


def outcome(case: str, shop: Any) -> str:
    """Return the value or the error as text, without ids and folders."""
    try:
        result = CASES[case][0](shop)
        text = repr(result.get(timeout=120) if hasattr(result, "get") else result)
    except TaskFailed as error:
        text = repr((error, error.type, error.message, error.traceback))
    except (DtsError, TypeError) as error:
        text = repr(error)
    return re.sub(r'\b([0-9a-f]{32}|[0-9A-Z]{26})\b|File "[^"]*/', "", text)


@pytest.mark.usefixtures("dts_tasks")
@pytest.mark.parametrize("case", CASES)
def test_the_test_mode_gives_the_expected_outcome(case: str, shop: Any) -> None:
    assert re.search(CASES[case][1], outcome(case, shop))


@pytest.mark.parametrize("name", ["share", "same"])
def test_a_handler_does_not_hide_a_cancel(name: str, shop: Any, dts_tasks: LocalTasks) -> None:
    dts_tasks.hold()
    task = handler(shop, shop.share.step(1)).submit()
    default_client().cancel(f"{task.workflow}.{name}")
    dts_tasks.run()
    with pytest.raises(TaskFailed, match="CANCELLED"):
        task.get()
    with pytest.raises(TaskFailed, match="CANCELLED"):
        default_client().result_of(task.task_id)


@pytest.mark.usefixtures("dts_tasks")
def test_a_child_inherits_the_variables_of_its_parent(shop: Any) -> None:
    assert shop.with_child.submit().get() == ["open", "open"]
    assert shop.with_child.submit(env={"SHOP": "shut"}).get() == ["shut", "open"]


@pytest.mark.usefixtures("dts_tasks")
def test_a_child_has_the_requirements_of_its_parent(shop: Any, tmp_path: Path) -> None:
    for name in ("app.py", "requirements.txt"):
        (tmp_path / name).write_text("\n")
    parent = shop.with_child.options(files={"root": tmp_path, "include": ["app.py", "requirements.txt"]})
    assert parent.submit(files={"root": tmp_path, "include": ["*.py"]}, dependencies="project").get() == ["open"] * 2


def test_handles_follow_and_cancel_held_work(shop: Any, dts_tasks: LocalTasks) -> None:
    dts_tasks.hold()
    kept, call, flow = shop.share.submit(1), shop.share.submit(2), shop.add_up.step(shop.share.map([1])).submit()
    assert not any(task.ready() for task in (kept, call, flow))
    call.cancel()
    flow.cancel()
    dts_tasks.run()
    kept.cancel()
    assert (kept.status, kept.result.returned, call.status, flow.status) == ("SUCCESS", 12, "CANCELLED", "CANCELLED")
    assert [task.status for task in dts_tasks.submitted] == ["SUCCESS", *["CANCELLED"] * 3]


def test_a_handle_asks_no_server_after_its_test(shop: Any) -> None:
    with LocalTasks() as tasks:
        tasks.hold()
        call = shop.share.submit(1)
    assert call.status == "PENDING"


def test_a_server_gives_the_same_outcomes(shop: Any, site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DTS_API_URL", site.url)
    monkeypatch.setenv("DTS_API_TOKEN", site.server.token)
    with LocalTasks():
        local = {case: outcome(case, shop) for case in CASES}
    with Client() as client:
        assert client.get("local-once") is None
    try:
        with default_client():
            real = {case: outcome(case, shop) for case in CASES}
    finally:
        default_client.cache_clear()
    assert local == real, "\n".join(f"{local[case]}\n{real[case]}" for case in CASES if local[case] != real[case])

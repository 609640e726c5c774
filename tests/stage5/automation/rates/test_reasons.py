"""A task says which rate it waits for, and about how long."""

import json

import pytest

from stage5_ops.console.translation import in_language
from tests.stage5.automation.rates.paced import AGENTS, Paced
from tests.stage5.projects import add_projects

pytestmark = pytest.mark.long

HOURLY = {"bank": "1/h"}


def reason(paced: Paced, task_id: str) -> str:
    """Return the reason, which must be the same in the task, in lists and in its explanation."""
    (listed,) = paced.store.summaries([task_id])
    assert paced.task(task_id).waiting == listed.waiting == json.loads(paced.store.waiting(task_id))["because"]
    return listed.waiting


def test_the_wait_follows_the_clock_and_urgent_tasks(paced: Paced) -> None:
    _, second = paced.submit(2, rates=HOURLY)
    on_its_way = paced.assign()
    assert reason(paced, second) == "waits for the rate bank (1/h): about 60 minutes"
    paced.start(on_its_way)
    (urgent,) = paced.submit(rates=HOURLY, priority=9)
    paced.after(590)
    assert reason(paced, urgent) == "waits for the rate bank (1/h): about 50 minutes"
    assert reason(paced, second) == "waits for the rate bank (1/h): about 110 minutes; tasks ahead: 1"
    assert in_language(reason(paced, second), "zh-CN") == "等待速率限制 bank (1/h)：约 110 分钟；前面还有 1 个任务"


def test_a_faster_backlog_on_the_same_key_counts(paced: Paced) -> None:
    paced.submit(11, rates={"bank": "1/s"})
    (slow,) = paced.submit(rates={"bank": "12/m"})
    paced.after(0)
    assert "about 16 s or longer; tasks with a faster rate for this key go first: 10" in reason(paced, slow)
    assert slow not in paced.run(15)
    assert slow in paced.run(1)


def test_of_two_keys_the_one_with_the_longer_wait_is_named(paced: Paced) -> None:
    paced.submit(rates={"mail": "12/m"})
    paced.submit(11, rates={"bank": "1/s"})
    (both,) = paced.submit(rates={"bank": "1/s", "mail": "12/m"})
    paced.after(0)
    assert reason(paced, both).startswith("waits for the rate bank (1/s): about 12 s or longer; tasks ahead: 10; all")


def test_a_project_sees_only_its_own_key(paced: Paced) -> None:
    add_projects(paced.store, "shop")
    paced.submit(5, rates={"bank": "1/m"})
    paced.after(0)
    for agent in AGENTS:
        paced.redis.hset("agents:projects", agent, json.dumps({"owner": "shop"}))
        paced.redis.hset(paced.store.keys.agent(agent), "joined", "1")
    _, second = paced.submit(2, rates=HOURLY, project="shop")
    paced.start(paced.offer())
    assert reason(paced, second) == "waits for the rate bank (1/h): about 60 minutes"


def test_no_time_is_promised_while_no_scheduler_wakes_the_task(paced: Paced) -> None:
    _, second = paced.submit(2, rates=HOURLY)
    paced.after(0)
    paced.now += 4000
    assert "no scheduler checks it" in reason(paced, second)


def test_the_wait_for_a_rate_is_not_measured_as_a_wait_for_a_slot(paced: Paced) -> None:
    paced.submit(2, rates=HOURLY)
    paced.after(0)
    paced.now += 3601
    paced.scan.step()
    assert round(paced.store.next_waits()) == 1
    paced.now += 100
    assert round(paced.store.next_waits()) == 101


def test_a_task_names_the_faster_rate_that_keeps_it_waiting(paced: Paced) -> None:
    _, slow = paced.submit(2, rates={"api": "4/m"})
    paced.run(5)
    assert not paced.task(slow).warnings
    for _ in range(8):
        fast = paced.submit(rates={"api": "1/s"})
        assert paced.run(5) == fast
    (warning,) = paced.task(slow).warnings
    assert warning.kind == "two-rates"
    assert warning.message.startswith("the key api has two rates, 4/m and 1/s")
    assert reason(paced, slow).endswith(f" or longer; {warning.message}")
    assert "两种速率" in in_language(warning.message, "zh-CN")


def test_an_equal_rate_or_one_that_is_no_longer_used_gives_no_warning(paced: Paced) -> None:
    tasks = paced.submit(2, rates={"api": "1/s"}) + paced.submit(2, rates={"api": "60/m"})
    paced.run(30)
    tasks += paced.submit(2, rates={"api": "4/m"})
    paced.run(30, latency=0.1)
    assert [(paced.task(task).status, paced.task(task).warnings) for task in tasks] == [("SUCCESS", ())] * 6

"""Assignment 2 of README.md. Make these tests pass, from the first to the last."""
# ruff: noqa: D103, S101

import os
from collections.abc import Callable
from concurrent.futures import wait
from contextlib import suppress
from itertools import count

import pytest

from common.domain.output import TaskOutput
from common.domain.result import Result
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.process.threads import CallThread
from dts_tools.testing.stage import StageFactory
from examples.homework import banks
from examples.homework.transfer import Transfer

UNCHANGED = {"ann": 100, "bob": 0}
MOVED = {"ann": 70, "bob": 30}
Deliver = Callable[[], None]


def test_a_payer_with_too_little_money_fails_for_good() -> None:
    world = new_world()
    result = run("ann bob 500")
    expect(world, UNCHANGED, "ann can't pay 500. Take the money before you give it.")
    expect_final_failure(result, "ann has too little money")


@pytest.mark.parametrize("content", ["ann bob", "ann bob ten", "ann bob -30", "ann bob 0"])
def test_a_wrong_content_fails_for_good(content: str) -> None:
    world = new_world()
    result = run(content)
    expect(world, UNCHANGED, f"{content!r} is not a transfer. Check the content first.")
    expect_final_failure(result, "amount")


def test_the_payer_gets_the_money_back_if_the_payee_is_refused() -> None:
    world = new_world(closed="bob")
    result = run()
    expect(world, UNCHANGED, "bob's account is closed. Undo the first booking with another one, under its own key.")
    expect_final_failure(result, "bob has no open account")


@pytest.mark.parametrize("closed", ["", "bob"], ids=["transfer", "refund"])
def test_a_lost_request_or_answer_changes_nothing(closed: str) -> None:
    for call in range(1, 4):
        for arrives in (False, True):
            world = new_world(closed)
            world.network = failing(call, banks.NoAnswer, arrives=arrives)
            result = run()
            story = f"The {'answer' if arrives else 'request'} of call {call} was lost."
            expect(world, UNCHANGED if closed else MOVED, f"{story} How can you ask again without booking twice?")
            expected = Status.FAILED if closed else Status.SUCCESS
            assert result.status == expected, f"{story} The result should still be {expected}."


@pytest.mark.parametrize("closed", ["", "bob"], ids=["transfer", "refund"])
def test_the_next_attempt_finishes_the_work_of_a_dead_agent(closed: str) -> None:
    for call in range(1, 4):
        for arrives in (False, True):
            world = new_world(closed)
            world.network = failing(call, Crash, arrives=arrives)
            with suppress(Crash):
                run(attempt=1)
            world.network = reliable
            result = run(attempt=2)
            story = f"The agent died {'after' if arrives else 'before'} call {call}, and attempt 2 ran on another."
            expect(world, UNCHANGED if closed else MOVED, f"{story} What do all attempts of a task have in common?")
            expected = Status.FAILED if closed else Status.SUCCESS
            assert result.status == expected, f"{story} Its result should be {expected}."


@pytest.mark.parametrize("arrives", [False, True], ids=["requests are lost", "answers are lost"])
def test_an_attempt_that_is_stopped_in_doubt_leaves_the_rest_to_the_next(arrives: bool) -> None:
    world = new_world()
    stop = Stop()
    calls_to_bob = count(1)

    def network(account: str, deliver: Deliver) -> None:
        if account != "bob" or arrives:
            deliver()
        if account == "bob":
            if next(calls_to_bob) == 6:
                stop.set()
            raise banks.NoAnswer

    world.network = network
    result = run(stop=stop)
    assert result.status != Status.SUCCESS, "bob's bank never answered, so you can't know that he has the money."
    assert world.balances["ann"] == 70, "You gave ann the money back, but bob may have it. No answer is not a refusal."
    assert next(calls_to_bob) > 6, "You gave up early. Ask again until the bank answers or `cancelled` is set."
    assert result.retryable, "The transfer is unfinished, so a retry must be allowed."
    world.network = reliable
    run(attempt=2)
    expect(world, MOVED, "Attempt 1 was stopped, and attempt 2 should finish its work.")


def test_a_real_agent_finishes_a_transfer_after_its_time_limit(dts_stage: StageFactory) -> None:
    world = new_world()
    stage = dts_stage(2, settings={"DTS_EXECUTORS": {"TRANSFER": "examples.homework.transfer:Transfer"}})

    def network(account: str, deliver: Deliver) -> None:
        deliver()
        if account == "bob" and stage.task("rent")["attempt"] == "1":
            raise banks.NoAnswer

    world.network = network
    stage.submit("ann bob 30", taskId="rent", type="TRANSFER", timeout=1, retries=3, retryDelay=0)
    stage.wait("rent", "SUCCESS")
    expect(world, MOVED, "bob's bank was silent during attempt 1, so dts ran the task again.")


def test_two_tasks_with_the_same_content_are_two_transfers() -> None:
    world = new_world()
    results = [run(task_id="january"), run(task_id="february")]
    expect(world, {"ann": 40, "bob": 60}, "ann pays 30 in each of two tasks. Do their keys differ?")
    assert [result.status for result in results] == [Status.SUCCESS] * 2, "Both tasks should succeed."


class Crash(BaseException):
    """The death of the agent. No booking is possible after it."""


class Stop:
    """What an executor gets as `cancelled`."""

    def __init__(self) -> None:
        self.reason = ""
        self._reading, self._writing = os.pipe()

    def set(self) -> None:
        self.reason = "TIMEOUT"
        os.write(self._writing, b"!")

    def is_set(self) -> bool:
        return bool(self.reason)

    def fileno(self) -> int:
        return self._reading

    def __del__(self) -> None:
        os.close(self._reading)
        os.close(self._writing)


def new_world(closed: str = "") -> banks.World:
    banks.world = banks.World(dict(UNCHANGED), {closed})
    return banks.world


def reliable(_account: str, deliver: Deliver) -> None:
    deliver()


def failing(call: int, fault: type[BaseException], *, arrives: bool) -> Callable[[str, Deliver], None]:
    """Return a network in which the call with this number raises `fault`. After a Crash, all later ones do too."""
    numbers = count(1)

    def network(_account: str, deliver: Deliver) -> None:
        number = next(numbers)
        if number == call:
            if arrives:
                with suppress(banks.Refused):
                    deliver()
            raise fault
        if number > call and fault is Crash:
            raise Crash
        deliver()

    return network


def run(content: str = "ann bob 30", *, task_id: str = "rent", attempt: int = 1, stop: Stop | None = None) -> Result:
    """Run one attempt, with a new executor, as on another agent."""
    __tracebackhide__ = True
    cancelled = stop or Stop()
    task = Task(task_id, TaskSpec(type="TRANSFER", content=content), Status.RUNNING, attempt, f"agent-{attempt}")
    future = CallThread().submit(lambda: Transfer().run(task, cancelled, TaskOutput(10_000)))
    if not wait([future], 10).done:
        cancelled.set()
        pytest.fail("`run` did not return within 10 s. Does it check `cancelled`, and pause only briefly?")
    try:
        return future.result()
    except (banks.Refused, banks.NoAnswer, ValueError) as error:
        problem = f"`run` raised {error!r}. Handle that, and return a result. banks.py says what its errors mean."
    pytest.fail(problem)


def expect(world: banks.World, balances: dict[str, int], hint: str) -> None:
    __tracebackhide__ = True
    if world.balances != balances:
        bookings = "".join(f"\n  {account} {amount:+}, key {key!r}" for key, account, amount in world.bookings)
        pytest.fail(f"{hint}\nThe balances are {world.balances}, and should be {balances}. Booked:{bookings}")


def expect_final_failure(result: Result, words: str) -> None:
    __tracebackhide__ = True
    assert result.status == Status.FAILED, "No money has moved, so the task should fail."
    assert words in result.error, f"The error should contain {words!r}, so that people know what to change."
    assert not result.retryable, (
        "A retry would fail in the same way. Read about `retryable` in common/domain/result.py."
    )

"""Dead letters in the console: they are sent again or deleted, by admins only."""

import re

import pytest

from common.queues.dead_letters import RedisDeadLetters
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, Tokens

pytestmark = pytest.mark.long


@pytest.fixture
def letters(backend: ConsoleBackend) -> list[str]:
    """Four messages that could not be read, newest first. Returns their keys."""
    backend.redis.rpush(backend.keys.dead_letters(backend.keys.tasks_queue), *(f"rubbish {n}" for n in range(4)))
    found = RedisDeadLetters(backend.redis, backend.keys).newest(10)
    response = [{"key": one.key, "queue": one.queue, "at": "", "reason": "no JSON", "body": one.body} for one in found]
    backend.service.around = {"letters": response}
    return [one.key for one in found]


def kept(backend: ConsoleBackend) -> list[str]:
    return [one.body for one in RedisDeadLetters(backend.redis, backend.keys).newest(10)]


def test_one_the_selected_or_all_letters_are_handled(
    browser: Browser, backend: ConsoleBackend, letters: list[str]
) -> None:
    text = browser.get("/dead-letters").text
    assert re.findall(r'name="letter" value="(\w+)"', text) == letters
    assert "puts a message unchanged into the queue where it came from" in text
    pressed = browser.post("/dead-letters/replay", one=letters[0], letter=letters[1])
    assert "1 sent again." in browser.followed(pressed).text
    assert backend.redis.lrange(backend.keys.tasks_queue, 0, -1) == ["rubbish 0"]
    assert "2 removed." in browser.followed(browser.post("/dead-letters/drop", letter=letters[1:3])).text
    assert "No messages selected." in browser.followed(browser.post("/dead-letters/drop")).text
    assert kept(backend) == ["rubbish 3"]
    assert "1 removed." in browser.followed(browser.post("/dead-letters/drop", all="1")).text
    assert kept(backend) == []
    assert "letter.replay" in browser.get("/audit").text


def test_only_admins_handle_them(
    guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend, letters: list[str]
) -> None:
    operator = guarded.browser()
    operator.log_in(tokens.operator)
    text = operator.get("/dead-letters").text
    assert "rubbish 0" in text
    assert "formaction" not in text
    assert operator.post("/dead-letters/drop", letter=letters[0]).status == 403
    assert len(kept(backend)) == 4

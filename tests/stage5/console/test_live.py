"""An open page gets its content again when something has changed."""

import json
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from common.domain.errors import Unanswered
from common.domain.result import Reason, failure
from dts_tools.lab.until import until
from stage5_ops.console import live
from stage5_ops.console.render_cache import SPACING
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, MakeApi, Tokens

pytestmark = pytest.mark.long


@contextmanager
def lines(browser: Browser, path: str) -> Iterator[Iterator[str]]:
    """Open the page, then give what its script receives: its content, or '' while that stays the same.

    A stream that is not closed would leave its request active in this thread, also in later tests.
    """
    browser.get(path)
    with browser.client.get(path, headers={"X-Live": "1", "X-Live-Since": "0"}, buffered=False) as answer:
        assert answer.status_code == 200
        yield (json.loads(line) if line.strip() else "" for line in answer.iter_encoded())


def first_content(browser: Browser, path: str) -> str:
    with lines(browser, path) as received:
        return next(received)


def key_in(text: str) -> str:
    return text.partition('name="form_key" value="')[2].partition('"')[0]


def test_an_open_page_gets_its_content_again_after_a_change(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("first")
    with lines(browser, "/tasks") as received:
        assert "first" in next(received)
        backend.submit("second")
        assert "second" in next(text for text in received if "second" in text)


def test_nothing_is_rendered_or_sent_while_nothing_changes(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live, "FIRST_REST", 60.0)
    backend.submit("first")
    with lines(browser, "/tasks") as received:
        assert "first" in next(received)
        assert next(received) == ""


def test_people_share_a_page_but_no_form_key(guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend) -> None:
    backend.submit("t")
    response = []
    for _ in range(2):
        browser = guarded.browser()
        browser.log_in(tokens.operator)
        response.append((first_content(browser, "/tasks/t"), browser.form_key()))
    (first, first_key), (second, second_key) = response
    assert (key_in(first), key_in(second)) == (first_key, second_key)
    assert first_key != second_key
    viewer = guarded.browser()
    viewer.log_in(tokens.viewer)
    assert not key_in(first_content(viewer, "/tasks/t")), "viewers see no buttons"


def test_an_open_page_gets_nothing_after_its_token_was_removed(
    guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("common.process.tokens.POLL_INTERVAL", 0.0)
    browser = guarded.browser()
    browser.log_in(tokens.viewer)
    with lines(browser, "/tasks") as received:
        next(received)
        tokens.path.write_text("")
        backend.submit("secret")
        assert "secret" not in "".join(received)


def test_one_look_serves_all_open_pages(
    make_api: MakeApi, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    api, looks = make_api(), list[Sequence[str]]()
    follower = api.console.follower
    read = follower._read_progress
    monkeypatch.setattr(follower, "_read_progress", lambda ids: looks.append(ids) or read(ids))
    paths = ["/", "/tasks", "/tasks?type=SHELL"] * 2

    def response(path: str) -> bool:
        with lines(api.browser(), path) as received:
            return any("later" in text for text in received)

    with ThreadPoolExecutor(len(paths)) as pool:
        found = [pool.submit(response, path) for path in paths]
        until(lambda: len(follower._waiting.get("", ())) > 1)
        backend.ends(backend.run(backend.submit("later")), failure(Reason.EXIT_CODE, "exit code 1", exit_code=1))
        assert all(one.result(60) for one in found)
    assert looks
    assert all(ids == [""] for ids in looks)
    until(lambda: not follower._waiting)


def test_pages_are_updated_by_task_managers_without_an_audit_log(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unknown(*_: object) -> None:
        raise Unanswered("no such method")

    monkeypatch.setattr(backend.service, "audit_page", unknown)
    with lines(browser, "/tasks") as received:
        next(received)
        backend.submit("second")
        assert any("second" in text for text in received)


def test_a_long_page_is_sent_less_often_up_to_a_limit() -> None:
    sizes = (1000, 500_000, 5_000_000)
    assert [live._spacing_after(bytes(size)) for size in sizes] == [SPACING, 2, live.LONGEST_SPACING]

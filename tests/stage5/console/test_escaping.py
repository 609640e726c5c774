"""Nothing that tasks or agents contain is interpreted by a browser, and pages load only files of the console."""

import re
from html.parser import HTMLParser

import pytest

from common.domain.result import Reason, failure
from common.features.schedules.schedule import Schedule
from stage5_ops.console.formats import show_invisible
from tests.stage5.console.conftest import Browser, ConsoleBackend

HOSTILE = "</pre><script>alert(1)</script><img src=x onerror=alert(2)>\"'`{{7*7}}${1}"
BIDI = "safe\u202etxt.exe\u2066\u200b\x1b[31mred\x07"
PAGES = (
    "/",
    "/",
    "/tasks",
    "/tasks?name=%22%3E%3Cscript%3E&tag=a%3A%3Cb%3E",
    "/tasks/t",
    "/tasks/new",
    "/jobs",
    "/schedules/s",
    "/schedules/s/edit",
    "/new-job?schedule=s",
    "/agents",
    "/system",
    "/nowhere",
)


class Elements(HTMLParser):
    """The elements of a page."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.found: list[tuple[str, dict[str, str | None]]] = []
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.found.append((tag, dict(attrs)))


@pytest.fixture
def hostile(browser: Browser, backend: ConsoleBackend) -> Browser:
    """A system in which every free text is hostile."""
    backend.submit(
        "t", f"echo '{HOSTILE}{BIDI[:4]}'", name=HOSTILE[:200], args=[HOSTILE], env={"A": HOSTILE}, request_id=HOSTILE
    )
    held = backend.run("t")
    backend.ends(held, failure(Reason.EXIT_CODE, f"{HOSTILE} {BIDI}", exit_code=1), f"{HOSTILE}\n{BIDI}\n")
    task = {"content": HOSTILE, "env": {"A": HOSTILE}, "name": HOSTILE[:200]}
    backend.service.put_schedule("s", Schedule.of({"every": "1h", "task": task}), HOSTILE)
    backend.redis.hset("schedule:s", "trouble", HOSTILE)
    backend.redis.hset("task:t", mapping={"agent": HOSTILE, "name": HOSTILE + BIDI})
    return browser


def test_no_page_has_inline_scripts_styles_or_handlers(hostile: Browser) -> None:
    for path in PAGES:
        response = hostile.get(path, Accept="text/html")
        found = Elements(response.text).found
        assert {attrs.get("src", "") for tag, attrs in found if tag == "script"} <= {
            attrs["src"]
            for _, attrs in found
            if re.match(
                r"/assets/(console|editor|first-steps|job-list|refusal|restore|unsaved|zones|log-\w+)\.js\?v=",
                attrs.get("src") or "",
            )
        }
        assert not [tag for tag, _ in found if tag in ("style", "img", "iframe", "object", "base")], path
        assert not [name for _, attrs in found for name in attrs if name.startswith("on") or name == "style"], path
        addresses = [
            attrs[name] or "" for _, attrs in found for name in ("href", "src", "action", "formaction") if name in attrs
        ]
        assert not [address for address in addresses if not re.match(r"/(?!/)|[?#]|$", address)], path


def test_every_page_has_a_content_security_policy(hostile: Browser) -> None:
    for path in PAGES:
        headers = hostile.get(path, Accept="text/html").headers
        policy = dict(part.strip().partition(" ")[::2] for part in headers["Content-Security-Policy"].split(";"))
        assert policy["default-src"] == policy["frame-ancestors"] == policy["base-uri"] == "'none'", path
        assert policy["script-src"] == policy["style-src"] == policy["form-action"] == "'self'", path
        assert "unsafe" not in headers["Content-Security-Policy"], path
        assert headers["X-Content-Type-Options"] == "nosniff", path
        assert headers["Referrer-Policy"] == "same-origin", path
        assert headers["Cache-Control"] == "no-store", path


def test_text_of_a_task_is_shown_exactly(hostile: Browser) -> None:
    text = hostile.get("/tasks/t").text
    assert "&lt;script&gt;alert(1)&lt;/script&gt;" in text
    assert "{{7*7}}" in text


def test_invisible_characters_are_replaced_by_visible_ones(hostile: Browser) -> None:
    text = hostile.get("/tasks/t").text
    assert not re.search("[\u202e\u2066\u200b\x1b\x07]", text)
    assert "safe⟨U+202E⟩txt.exe⟨U+2066⟩⟨U+200B⟩␛[31mred␇" in text


def test_other_text_is_unchanged() -> None:
    assert show_invisible("grüße, 你好 🎉\n\tmore") == "grüße, 你好 🎉\n\tmore"
    assert show_invisible("\ud800") == "⟨U+D800⟩"


def test_a_form_returns_its_values_exactly(browser: Browser) -> None:
    response = browser.post("/tasks/new", content=f"a\u202eb\n{HOSTILE}", retries="many")
    assert response.status == 422
    assert "a\u202eb\n&lt;/pre&gt;&lt;script&gt;" in response.text


def test_a_too_large_form_is_refused(browser: Browser) -> None:
    assert browser.post("/tasks/new", content="x" * 5_000_000).status == 413
    assert browser.post("/tasks/cancel", task="x" * 300_000).status == 413


@pytest.mark.parametrize("path", ["/assets/../guard.py", "/assets/%2e%2e/guard.py", "/assets/console.py", "/assets/"])
def test_only_known_files_are_served(browser: Browser, path: str) -> None:
    assert browser.get(path).status == 404


def test_files_are_cached_until_they_change(browser: Browser) -> None:
    address = next(
        attrs["href"] for _, attrs in Elements(browser.get("/").text).found if "console.css" in str(attrs.get("href"))
    )
    response = browser.get(str(address))
    assert "immutable" in response.headers["Cache-Control"]
    assert browser.get("/assets/console.css", **{"If-None-Match": response.headers["ETag"]}).status == 304

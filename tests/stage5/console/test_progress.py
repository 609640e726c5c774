"""The console draws a task's progress, and says that a retry drops it."""

import pytest

from common.domain.attempt import Attempt, LogChunk
from common.domain.progress import ProgressUpdate
from common.domain.result import exit_result
from tests.stage5.console.conftest import BOOT, Browser, ConsoleBackend

pytestmark = pytest.mark.long


def test_pages_have_a_bar_until_a_retry_drops_it(backend: ConsoleBackend, browser: Browser) -> None:
    held = backend.run(backend.submit("import"))
    update = ProgressUpdate(1, "30/200 <b>orders", 9000, "too-long")
    backend.store.log([LogChunk(Attempt("import", 1, "agent-1", BOOT), 0, "", progress=update)], "agent-1")
    for path in ("/tasks/import", "/runs", "/agents/agent-1"):
        text = browser.get(path).text
        assert '<progress value="0.150"' in text
        assert "30/200 &lt;b&gt;orders" in text
        assert "about 2 h" in text
    assert "已被丢弃" in browser.get("/tasks/import", **{"Accept-Language": "zh-CN"}).text

    backend.ends(held, exit_result(1))
    text = browser.get("/tasks/import").text
    assert "A manual retry starts from the beginning" in text
    assert "about 2 h" not in text
    text = browser.followed(browser.post("/tasks/import/retry")).text
    assert "It starts from the beginning" in text
    assert "<progress" not in text

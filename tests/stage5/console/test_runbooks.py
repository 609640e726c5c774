"""The console renders the Markdown of the runbooks."""

import pytest

from tests.stage5.console.conftest import Browser

pytestmark = pytest.mark.long

RUNBOOK = """## Example

**Look.** Run `ls <dir>` *first*. <b>HTML</b> stays text.
**Do.** See [`NoLeader`](#noleader) and [Deployment](deployment.md).
"""


def test_a_runbook_has_code_and_links_but_no_html_of_its_own(browser: Browser, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.system.pages.runbooks.text_of", lambda _: RUNBOOK)
    page = browser.get("/runbooks/example").text
    assert "Run <code>ls &lt;dir&gt;</code> <em>first</em>. &lt;b&gt;HTML&lt;/b&gt; stays text." in page
    assert 'See <a href="/manual/runbooks#noleader"><code>NoLeader</code></a>' in page
    assert 'and <a href="/manual/deployment">Deployment</a>.' in page

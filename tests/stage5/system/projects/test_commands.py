"""`dts project` and --project with a real server."""

import json

import pytest

from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long


def test_a_project_is_added_before_its_secret_and_then_changed_and_removed(own_site: Site) -> None:
    dts = own_site.dts

    added = dts("project", "add", "billing", "--notify", "secret:billing-chat", "--max-running", "3")

    assert added.returncode == 0, added.stderr
    assert "dts secret set billing-chat" in added.stderr
    assert dts("project", "list").stdout == "default\t-\t-\t-\t-\nbilling\t3\t100000\tsecret:billing-chat\t-\n"
    assert dts("project", "add", "billing").returncode == 4
    assert dts("project", "set", "billing", "--reset", "max-running", "--max-waiting", "7").returncode == 0
    shown = json.loads(dts("project", "show", "billing", "--json").stdout)
    assert (shown["maxRunning"], shown["maxWaiting"], shown["notify"]) == (None, 7, {"url": "secret:billing-chat"})
    assert [dts("project", "remove", "billing").returncode for _ in range(2)] == [0, 3]


def test_a_project_is_never_ignored_by_a_command_that_uses_the_store(site: Site) -> None:
    store = f"unix://{site.server.data}/store/valkey.sock"

    refused = site.dts("submit", "--redis-url", store, "--project", "billing", "true")

    assert (refused.returncode, "need the API" in refused.stderr) == (2, True)
    assert site.dts("list", "--project", "").returncode == 2
    assert site.dts("list", "--project", "a", "--project", "b").returncode == 2

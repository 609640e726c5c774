"""A new server needs no second terminal: its link logs the admin in, who saves a chat without a restart."""

import os
import pty
import re
import select
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, ProxyHandler, Request, build_opener

import pytest

from dts_tools.lab.until import until
from tests.stage5.automation.notifications.receiver import receiving
from tests.stage5.hosting.server.running import ServerProcess

pytestmark = pytest.mark.long


def printed_link(terminal: int) -> re.Match[str]:
    printed = ""
    while not (found := re.search(r"(http\S+)/login/link#(\S+)\s", printed)):
        assert select.select([terminal], [], [], 60)[0], printed
        printed += os.read(terminal, 4096).decode()
    return found


def test_the_printed_link_leads_to_a_chat_that_gets_problems_and_outages(tmp_path: Path) -> None:
    browser = build_opener(ProxyHandler({}), HTTPCookieProcessor())
    settings = {"DTS_NOTIFY_NETWORKS": "127.0.0.1", "DTS_PROBLEM_AFTER": "1"}
    with ExitStack() as stack, receiving() as chat, ServerProcess(tmp_path, env=settings) as server:

        def post(path: str, **fields: str) -> str:
            with browser.open(f"{server.url}/login/link") as page:
                fields["form_key"] = re.findall(r'name="form_key" value="([^"]+)"', page.read().decode())[0]
            request = Request(server.url + path, urlencode(fields).encode(), {"Origin": server.url})
            with browser.open(request) as page:
                return str(page.read().decode())

        def kinds() -> list[str]:
            return [body["data"]["kind"] for body in chat.said if body["type"] == "system.problem"]

        terminal, output = pty.openpty()
        stack.callback(os.close, terminal)
        stack.callback(os.close, output)
        server.wrapper = ["sh", "-c", 'exec "$@" > "$0"', os.ttyname(output)]
        server.launch("--no-agent")
        server.url, secret = printed_link(terminal).groups()
        assert ">admin</a>" in post("/login/link", link=secret)
        assert secret not in server.errors
        post("/notifications/chat", url=chat.url)
        server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token}
        until(lambda: "dts.chat" in server.succeeds("secret", "list"), within=60)
        assert "secret:dts.chat accepted the test" in server.succeeds("notify", "test")
        with server.client() as client:
            client.submit("true")
        until(kinds, within=60, what="the message that no machine can run the task")
        with server.store() as store:
            store.redis.config_set("min-replicas-to-write", 1)
            until(lambda: "store-down" in kinds(), within=60)

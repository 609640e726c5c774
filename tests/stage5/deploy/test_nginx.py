"""stage5_ops/deploy/nginx/dts.conf in a real nginx, in front of three servers with certificates of their own CA."""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
import urllib3

from dts_client import Client, Status
from dts_tools.lab.ports import free_ports
from dts_tools.lab.until import until
from stage5_ops.hosting.server.certificates import CertificateAuthority
from tests.conftest import OwnRedis
from tests.stage5.agents.joined.machines import run_nginx, shipped_nginx
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.archives import local_variables
from tests.support.servers import ON_DISK

pytestmark = [pytest.mark.long, pytest.mark.needs("nginx")]

BROWSER = "127.0.0.77"
OPTIONS = ("--listen", "0.0.0.0:0", "--name", "dts.internal")


class Browser:
    """Keeps cookies, repeats no request, and claims a false address."""

    def __init__(self, url: str, pool: urllib3.PoolManager) -> None:
        self.url, self._pool = url, pool
        self.cookies: dict[str, str] = {}

    def send(self, method: str, path: str, headers: Mapping[str, str] = {}, **more: Any) -> urllib3.BaseHTTPResponse:
        cookies = "; ".join(cookie.partition(";")[0] for cookie in self.cookies.values())
        usual = {"Accept": "text/html", "Origin": self.url, "Cookie": cookies, "X-Forwarded-For": "192.0.2.1"}
        answer = self._pool.request(method, self.url + path, headers={**usual, **headers}, redirect=False, **more)
        self.cookies |= {cookie.partition("=")[0]: cookie for cookie in answer.headers.getlist("Set-Cookie")}
        return answer

    def submit(self, page: str, action: str, headers: Mapping[str, str] = {}, **fields: str) -> int:
        key = re.findall(r'name="form_key" value="([^"]*)"', self.send("GET", page).data.decode())[0]
        return self.send("POST", action, headers, fields={"form_key": key, **fields}, encode_multipart=False).status


class Front:
    """The servers, and nginx in front of them."""

    def __init__(self, servers: list[ServerProcess], home: Path) -> None:
        self.servers, self.home, self.token = servers, home, servers[0].token
        self.bearer = {"Authorization": f"Bearer {self.token}", "Accept": "application/json"}
        home.mkdir()
        authority = CertificateAuthority.open(home)
        authority.issue(home / "certificate.pem", ["127.0.0.1"])
        self.public_ca = str(authority.path)

    @contextmanager
    def nginx(self, changes: Mapping[str, str] = {}) -> Iterator[Browser]:
        """Start a new nginx, which knows of no failure yet."""
        address, text = f"127.0.0.1:{next(free_ports())}", shipped_nginx(self.home / "certificate.pem")
        ours = {"listen 443": f"listen {address}", "/etc/ssl/dts/ca.pem": f"{self.servers[0].data}/keys/ca.pem"}
        for number, server in enumerate(self.servers, 1):
            ours[f"10.0.0.{number}:8443"] = f"127.0.0.1:{urlsplit(server.url).port}"
        for old, new in {**ours, **changes}.items():
            text = text.replace(old, new)
        (self.home / "pid").unlink(missing_ok=True)
        pool = urllib3.PoolManager(ca_certs=self.public_ca, retries=False, timeout=60, source_address=(BROWSER, 0))
        with run_nginx(self.home, text), pool:
            yield Browser(f"https://{address}", pool)


@pytest.fixture
def front(own_redis: OwnRedis, tmp_path: Path) -> Iterator[Front]:
    env = {"DTS_REDIS_URL": own_redis(*ON_DISK).url, "DTS_API_PROXIES": "127.0.0.1", "DTS_API_DRAIN": "600"}
    env |= local_variables(tmp_path)
    with ExitStack() as stack:
        first, *others = (stack.enter_context(ServerProcess(tmp_path / name, env=env)) for name in "abc")
        keys = first.start(*OPTIONS).run("server", "keys", "export", "--data", first.data).stdout
        for server in others:
            server.succeeds("server", "keys", "import", "--data", server.data, given=keys)
            server.start(*OPTIONS, "--no-agent")
        yield Front([first, *others], tmp_path / "nginx")


def test_the_console_and_the_api_work_through_nginx(front: Front) -> None:
    with front.nginx() as browser, Client(browser.url, front.token, ca=front.public_ca) as client:
        assert browser.submit("/login", "/login", token=front.token) == 303
        assert {"; Secure" in cookie for cookie in browser.cookies.values()} == {True}

        client.submit("echo begun; sleep 600", task_id="long")
        output = client.follow("long")
        assert next(output) == "begun\n"
        live = browser.send("GET", "/tasks/long", {"X-Live": "1", "X-Live-Since": "0"}, preload_content=False)
        assert live.headers["Content-Type"] == "application/x-ndjson"
        changes = iter(live)
        assert b"RUNNING" in next(changes)
        assert browser.submit("/tasks/long", "/tasks/long/cancel", {"Origin": "https://other.example"}) == 403
        assert browser.submit("/tasks/long", "/tasks/long/cancel") == 303
        assert any(b"CANCELLED" in change for change in changes)
        live.close()
        assert list(output) == []

        body = json.dumps({"tasks": [{"taskId": "large", "content": "true"}]}).ljust(8 * 2**20)
        headers = {**front.bearer, "Content-Type": "application/json"}
        assert browser.send("POST", "/api/v1/tasks:batch", headers, body=body).status == 200
        assert client.wait("large", 60).status is Status.SUCCESS

        assert browser.send("GET", "/api/v1/tasks", {"Authorization": "Bearer wrong"}).status == 401

        def audited() -> set[str]:
            entries = browser.send("GET", "/api/v1/audit", front.bearer).json()["entries"]
            return {entry["verb"] for entry in entries if entry.get("address") == BROWSER}

        until(lambda: {"task.cancel", "refused"} <= audited(), within=60)


def test_nginx_uses_only_servers_that_are_genuine_and_work(front: Front) -> None:
    for wrong in ({"/etc/ssl/dts/ca.pem": front.public_ca}, {"dts.internal": "other.internal"}):
        with front.nginx(wrong) as browser:
            assert browser.send("GET", "/readyz").status == 502

    def forms_and_pages_work(fault: Callable[[], object]) -> None:
        with front.nginx() as browser:
            for _ in front.servers:
                assert browser.send("GET", "/login").status == 200
            fault()
            for _ in front.servers:
                assert browser.send("POST", "/api/v1/tasks", front.bearer, json={"content": "true"}).status == 201
            assert browser.submit("/login", "/login", token=front.token) == 303

    api = front.servers[1].part("dts-api")
    forms_and_pages_work(api.suspend)
    api.resume()

    # An API that drains answers 503 on /readyz, and still serves all other requests.
    api.terminate()
    alone = dict.fromkeys(("10.0.0.1:8443", "10.0.0.3:8443"), f"127.0.0.1:{urlsplit(front.servers[1].url).port}")
    with front.nginx(alone) as browser:
        until(lambda: browser.send("GET", "/readyz").status == 503, within=60)
        assert browser.send("GET", "/readyz").status == 503
        assert browser.send("GET", "/login").status == 200
    with front.nginx() as browser:
        assert [browser.send("GET", "/readyz").status for _ in front.servers] == [200] * 3

    forms_and_pages_work(front.servers[1].kill)

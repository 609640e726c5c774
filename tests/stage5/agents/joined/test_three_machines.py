"""A server and two machines that can reach only its HTTPS port: directly, and through nginx."""

import json
import shlex
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from common.domain.status import FINAL
from common.store.tasks import TaskStore
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.until import until
from stage5_ops.agents.enrollment.token_format import JoinToken
from stage5_ops.agents.joined.run import REVOKED
from tests.stage5.agents.joined.machines import SERVER, Network, nginx
from tests.stage5.agents.joined.servers import JoinedAgent, Site
from tests.stage5.console.chromium import chromium
from tests.stage5.console.server_page import ServerPage
from tests.support.needs import skip_or_fail

pytestmark = [pytest.mark.long, pytest.mark.timed, pytest.mark.needs("root", "ip", "iptables", "nginx")]

CRONTAB = """\
# dts-id: as-root
17 3 1 1 * root   id -un
# dts-id: as-daemon
25 6 1 1 * daemon id -un; cat {data}/* >/dev/null 2>&1 || echo closed
"""
LEASE, STEP = 12.0, 0.1
COUNT = "n=0; until [ -e {0}/stop ]; do n=$((n + 1)); echo line $n | tee -a {0}/lines; sleep {1}; done"
"""A task that prints numbered lines, also into a file, until it is told to stop."""


class Company:
    """The server, as its admin uses it on the server's machine."""

    def __init__(self, site: Site, network: Network, url: str, trust: dict[str, str]) -> None:
        self.site, self.network, self.url, self._trust = site, network, url, trust

    def dts(self, *words: str | Path, typed: str = "") -> str:
        done = self.network.dts("server", words, self.site.server.env | self._trust | {"DTS_API_URL": self.url}, typed)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    @contextmanager
    def console(self) -> Iterator[ServerPage]:
        """The console in a browser on the admin's laptop. The admin accepts the server's certificate."""
        self.network.add("laptop")
        with self.network.relay("laptop") as port:
            only_the_server = f"--host-resolver-rules=MAP {SERVER} 127.0.0.1:{port}, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
            try:
                with chromium(flags=(only_the_server, "--ignore-certificate-errors")) as chrome:
                    yield ServerPage(chrome, self.url, self.site.server.token)
            except MissingServer as error:
                skip_or_fail(error)

    def join(self, name: str, command: str, users: str = "") -> tuple[JoinedAgent, JoinToken]:
        """Run a command that dts has shown on a new machine."""
        *words, url, token = shlex.split(command)
        assert (words, url) == (["dts", "agent", "join"], self.url)
        self.network.add(name)
        agent = self.site.agent(name, {"DTS_USERS": users, "DTS_TASK_USER": "", **self._trust})
        agent.wrapper = self.network.on(name)
        return self.site.wait_for(agent.join(url, token)), JoinToken.parse(token)

    def task(self, task_id: str) -> dict[str, Any]:
        """Wait for the task's success, and return it with its `log`."""
        with self.site.store() as store:
            until(lambda: store.redis.hget(store.keys.task(task_id), "status") in FINAL, within=60, what=task_id)
        task = {**json.loads(self.dts("get", task_id, "--json")), "log": self.dts("logs", task_id)}
        assert task["status"] == "SUCCESS", task
        return task


@pytest.fixture
def home() -> Iterator[Path]:
    """A folder that the users of tasks can enter, unlike those of pytest."""
    with TemporaryDirectory(prefix="dts-machines-") as folder:
        Path(folder).chmod(0o1777)
        yield Path(folder)


@pytest.fixture(params=["own CA", "nginx"])
def company(request: pytest.FixtureRequest, home: Path) -> Iterator[Company]:
    port = 443 if request.param == "nginx" else 8443
    with ExitStack() as stack:
        network, site = (
            stack.enter_context(Network(port)),
            stack.enter_context(Site(home, {"DTS_JOINED_LEASE": f"{LEASE:g}"})),
        )
        site.server.wrapper = network.on("server")
        if request.param == "nginx":
            ca = stack.enter_context(nginx(network, home / "nginx"))
            site.start("--listen", "127.0.0.1:8080", "--behind-proxy")
            yield Company(site, network, f"https://{SERVER}", {"SSL_CERT_FILE": str(ca)})
        else:
            site.start("--listen", "0.0.0.0:8443", "--name", SERVER)
            yield Company(site, network, f"https://{SERVER}:8443", {})


def test_machines_join_run_a_crontab_outlast_the_server_and_are_revoked(company: Company, home: Path) -> None:
    db1, token = company.join("db1", company.dts("agent", "token", "--label", "role=db"), users="root,daemon")
    web1 = join_by_the_console(company)
    assert bool(token.fingerprint) == bool(company.site.ca)
    assert company.network.listening("db1") == company.network.listening("web1") == []
    public = [address for address in company.network.listening("server") if not address.startswith("127.")]
    assert public == [f"0.0.0.0:{company.url.partition(f'{SERVER}:')[2] or 443}"]
    run_a_system_crontab(company, db1, home)
    use_a_secret(company)
    restart_the_server_during_a_task(company, home)
    revoke_a_busy_agent(company, web1, home)
    company.dts("doctor", "--history", "--redis-url", f"unix://{company.site.server.data}/store/valkey.sock")


def join_by_the_console(company: Company) -> JoinedAgent:
    with company.console() as page:
        page.open("/join")
        page.type("[name=labels]", "role=web")
        page.click("#create")
        page.shows("#command", "dts agent join")
        assert page.text(".wrong") == ""
        web1, token = company.join("web1", page.text("#command"))
        assert bool(token.fingerprint) == bool(company.site.ca)
        page.open("/agents")
        page.shows("tr[data-key=web1]", "role=web")
        page.shows("tr[data-key=web1] .status", "live")
    return web1


def run_a_system_crontab(company: Company, db1: JoinedAgent, home: Path) -> None:
    (home / "crontab").write_text(CRONTAB.format(data=db1.data))
    company.dts("schedule", "import", home / "crontab", "--system", "--source", "db1")
    for schedule, printed in (("as-root", "root\n"), ("as-daemon", "daemon\nclosed\n")):
        task = company.task(company.dts("schedule", "run", schedule).split()[0])
        assert (task["agent"], task["log"], task["onAgentLost"]) == ("db1", printed, "wait")


def use_a_secret(company: Company) -> None:
    company.dts("secret", "set", "key", "--any-task", typed="twelve bytes")
    company.dts("submit", "--task-id", "keyed", "--label", "role=web", "--secret", "KEY=key", "echo ${#KEY} $KEY")
    assert company.task("keyed")["log"] == "12 ***\n"


def restart_the_server_during_a_task(company: Company, home: Path) -> None:
    def lines() -> list[str]:
        return (home / "lines").read_text().splitlines() if (home / "lines").exists() else []

    options = ("--task-id", "backup", "--label", "role=db", "--on-agent-lost", "wait", "--timeout", "10m")
    company.dts("submit", *options, COUNT.format(home, STEP))
    until(lines, within=60)
    company.site.server.kill()
    after_the_lease = len(lines()) + 1.5 * LEASE / STEP
    until(lambda: len(lines()) > after_the_lease, within=60, what="the task to go on without the server")
    company.site.start()
    (home / "stop").touch()
    task = company.task("backup")
    assert (task["attempt"], task["log"].splitlines(), lines().count("line 1")) == (1, lines(), 1)


def revoke_a_busy_agent(company: Company, web1: JoinedAgent, home: Path) -> None:
    def live(store: TaskStore) -> bool:
        return store.redis.exists(store.keys.agent("db1"), store.keys.agent("web1")) == 2

    with company.site.store() as store:
        until(lambda: live(store), within=60, what="both agents to be back")
    # The second attempt fails if the first one still has the lock.
    script = f"flock --nonblock {home}/lock sh -c '[ -e {home}/began ] || {{ touch {home}/began; sleep 600; }}'"
    company.dts("agent", "drain", "db1")
    company.dts("submit", "--task-id", "moved", script)
    until((home / "began").exists, within=60)
    company.dts("agent", "resume", "db1")
    company.dts("agent", "revoke", "web1")
    assert (web1.wait(), "revoked" in web1.log) == (REVOKED, True), web1.log
    task = company.task("moved")
    assert (task["agent"], task["attempt"]) == ("db1", 2)

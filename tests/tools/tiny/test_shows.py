"""Each tour and each fault in the READMEs really happens, on real servers and without anything that only Linux has."""

import json
import re
import secrets
import socket
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
import rpyc

from dts_tools.course.servers import Servers, private_servers
from dts_tools.demo.engine.texts import load
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.until import until
from dts_tools.tiny import clients
from dts_tools.tiny.playground import Mistake, Playground, playground
from dts_tools.tiny.prompt import Prompt
from dts_tools.tiny.screen import Screen
from dts_tools.tiny.shows import TOUR, Player, Show, missing, shows_of
from dts_tools.tiny.versions import VERSIONS
from tests.support.doc_pages import ROOT
from tests.support.macos import DTS, run_on_macos
from tests.support.needs import skip_or_fail
from tests.support.web import http_request

pytestmark = pytest.mark.long

TEXTS = load("dts_tools.tiny", "en")
# From stage 2 on, processes have sessions of four seconds.
LATER = [stage for stage in VERSIONS if stage > 1]


@pytest.fixture(scope="module")
def servers() -> Iterator[Servers]:
    try:
        with private_servers(VERSIONS[4].servers) as running:
            yield running
    except MissingServer as error:
        skip_or_fail(error)


@contextmanager
def playground_on(servers: Servers, stage: int, folder: Path) -> Iterator[Playground]:
    """Like `playground`, on servers that run already. They are empty again afterwards."""
    assert servers.cluster
    try:
        with closing(Playground(VERSIONS[stage], servers.cluster, folder, Screen(colour=False), TEXTS)) as running:
            running.settings |= {name: secrets.token_hex() for name in VERSIONS[stage].secrets}
            yield running
    finally:
        servers.empty()


@pytest.mark.parametrize("stage", [1, *(pytest.param(stage, marks=pytest.mark.timed) for stage in LATER)])
def test_the_tour_prints_the_lines_in_the_readme(
    stage: int, tmp_path: Path, server_address: Callable[[str], str]
) -> None:
    if stage in LATER:
        # Skip or fail like other tests if Java or the jars are missing. They are installed together.
        server_address("zookeeper")
    done = run_on_macos(DTS, "tiny", str(stage), "--show", TOUR, "--lang", "en", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines()[-1].startswith(f"  dts learn start {stage}"), "macOS has no demo"
    for page in ROOT.glob(f"stage{stage}_*/README*.md"):
        (block,) = re.findall(r"^```text\n(> .*?)^```", page.read_text(), re.MULTILINE | re.DOTALL)
        assert not missing(block.splitlines(), done.stdout)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("name", [name for name in shows_of(1) if name != TOUR])
def test_the_fault_of_stage_1_happens(name: str) -> None:
    with playground(VERSIONS[1], Screen(colour=False), TEXTS) as running:
        Player(running).play(shows_of(1)[name])


@pytest.mark.timed
@pytest.mark.parametrize(("stage", "name"), [(n, name) for n in LATER for name in shows_of(n) if name != TOUR])
def test_the_fault_of_a_later_stage_happens(stage: int, name: str, servers: Servers, tmp_path: Path) -> None:
    with playground_on(servers, stage, tmp_path) as running:
        Player(running).play(shows_of(stage)[name])


@pytest.mark.timed
@pytest.mark.parametrize("stage", VERSIONS)
def test_a_bad_command_harms_only_its_own_task(stage: int, server_address: Callable[[str], str]) -> None:
    if stage in LATER:
        server_address("zookeeper")
    commands = [
        ("echo \0", "FAILED", "null byte"),
        ("echo " + "x" * 3_000_000, "FAILED", "too long"),
        ("printf %s '\ud800 \udc80 好'", "SUCCESS", r"\ud800 \udc80 好"),
        ("head -c 2000000 /dev/zero; echo end", "SUCCESS", "end"),
        ("echo next", "SUCCESS", "next"),
    ]
    # The topics of `servers` have several partitions, so RUNNING could arrive there after the result.
    with (
        playground(VERSIONS[stage], Screen(colour=False), TEXTS) as running,
        clients.redis_of(running.settings) as redis,
    ):
        running.start_all(["agent-1", "scheduler-1", "manager-1", "api-1"][:stage])
        for number, (content, _, _) in enumerate(commands, 1):
            task = json.dumps({"taskId": f"task-{number}", "content": content})
            if stage == 4:
                assert clients.request(running.settings, "POST", "/api/v1/tasks", task).startswith("201")
            else:
                redis.lpush(clients.QUEUE, task)
        last = f"task:task-{len(commands)}"
        until(lambda: redis.hget(last, "result") or "dead" in running.states().values(), 60)
        assert "dead" not in running.states().values()
        for number, (_, status, result) in enumerate(commands, 1):
            assert redis.hget(f"task:task-{number}", "status") == status
            assert result in str(redis.hget(f"task:task-{number}", "result"))[-100:]


def test_a_show_fails_if_its_fault_does_not_happen() -> None:
    wrong = Show("wrong", ["agent-1"], "\n> submit true\nagent-1 | task-1 ended: FAILED\n")
    with (
        playground(VERSIONS[1], Screen(colour=False), TEXTS) as running,
        pytest.raises(Mistake, match=r"did not appear: agent-1 \| task-1 ended: FAILED"),
    ):
        Player(running, limit=0.5).play(wrong)


@pytest.mark.timed
def test_stage_4_refuses_strangers_and_bad_requests(servers: Servers, tmp_path: Path) -> None:
    with playground_on(servers, 4, tmp_path) as running:
        running.start_all(["manager-1", "api-1", "agent-1"])
        prompt, url = Prompt(running), running.settings["DTS_API_URL"]
        assert http_request("POST", f"{url}/api/v1/tasks", json={"content": "true"}).status == 401
        assert [prompt.answer(line)[:3] for line in ("post []", 'post {"content": 1}', "get x")] == [
            "400",
            "400",
            "404",
        ]

        host, port = clients.nodes(running.settings)[0].split()[1].split(":")
        assert host == "127.0.0.1"
        with socket.create_connection((host, int(port))) as stranger:
            stranger.sendall(b"x" * len(running.settings["DTS_RPC_SECRET"]))
            with pytest.raises(EOFError):
                rpyc.connect_stream(rpyc.SocketStream(stranger)).root.submit("true")
        assert prompt.answer("tasks") == "(none)"

        with clients.redis_of(running.settings) as redis:
            until(lambda: redis.hget("agent:agent-1", "load"), what="a heartbeat in Redis")

"""Agents for tests: in this process with each kind of Redis, and as processes with a real server."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from stage1_mvp.agent.backend import RedisBackend
from tests.stage1.forked_agent import renewing_often
from tests.stage1.processes import AgentProcess
from tests.stage1.thread_agent import ThreadAgent, settings_of
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient
from tests.support.servers import USUAL, RedisServer, SharedDatabase

StartThreadAgent = Callable[..., ThreadAgent]
StartAgent = Callable[..., AgentProcess]


@pytest.fixture(scope="session", autouse=True)
def _quick_to_stop() -> Iterator[None]:
    """Shorten the waits of agents in this process, so that they stop quickly."""
    with pytest.MonkeyPatch.context() as patch:
        for wait in ("runner.RECEIVE_TIMEOUT", "intake.RECEIVE_TIMEOUT", "control.RECEIVE_TIMEOUT"):
            patch.setattr(f"stage1_mvp.agent.{wait}", 0.05)
        yield


@pytest.fixture(scope="module")
def shared_agent_client(
    shared_servers: Callable[[str], SharedDatabase], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[QueueClient]:
    """One agent in this process for all tests of a file."""
    server = shared_servers(USUAL)
    server.empty()
    agent = ThreadAgent(settings_of(tmp_path_factory.mktemp("home")), server.client)
    agent.start()
    yield QueueClient(server.client())
    agent.stop()
    server.empty()


@pytest.fixture
def shared_agent(shared_agent_client: QueueClient) -> Iterator[QueueClient]:
    """The agent of the file. After each test, it must be alive and have no tasks."""
    yield shared_agent_client
    shared_agent_client.works()
    shared_agent_client.settled()
    shared_agent_client.forget()


@pytest.fixture
def queue_client(redis_at: RedisServer) -> QueueClient:
    return QueueClient(redis_at.client())


@pytest.fixture
def thread_agents(
    redis_at: RedisServer, queue_client: QueueClient, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[StartThreadAgent]:
    """Starts an agent in this process, and waits until it holds its lease: `thread_agents(slots=…, client=…)`."""
    # An agent stops only after this wait for ended tasks.
    monkeypatch.setattr("stage1_mvp.agent.scans.WAKEUP_TIMEOUT", 0.05)
    with ExitStack() as cleanup:

        def start(*, client: Callable[..., Any] = redis_at.client, ready: bool = True, **settings: Any) -> ThreadAgent:
            agent = ThreadAgent(settings_of(tmp_path / "home", **settings), client)
            cleanup.callback(agent.stop)
            agent.start()
            if ready:
                agent.ready(queue_client)
            return agent

        yield start


@pytest.fixture
def frequent_renewals(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let agents in this process notice a lost lease soon. A short lease would also run out on a busy machine."""
    monkeypatch.setattr(RedisBackend, "timing", renewing_often)


@pytest.fixture
def server(shared_servers: Callable[[str], SharedDatabase]) -> Iterator[SharedDatabase]:
    """The shared real server, empty. Tests must not disturb it."""
    server = shared_servers(USUAL)
    server.empty()
    yield server
    server.empty()


@pytest.fixture
def real_client(server: SharedDatabase) -> QueueClient:
    """A client of the shared real server."""
    return QueueClient(server.client())


@pytest.fixture
def agents(tmp_path: Path) -> Iterator[StartAgent]:
    """Starts agents as processes: `agents(url, slots=…)`. Returns without waiting."""
    numbers = count(1)
    with ExitStack() as cleanup:

        def start(url: str, **settings: object) -> AgentProcess:
            agent = AgentProcess(url, settings.pop("home", tmp_path), next(numbers), **settings)  # type: ignore[arg-type]
            cleanup.callback(agent.close)
            return agent

        yield start


@pytest.fixture
def bare_agents(agents: StartAgent) -> StartAgent:
    """The same without a fence, to test what the agent itself does."""
    return partial(agents, fenced=False)


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    return Journal(tmp_path)

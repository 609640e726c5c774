"""A real agent with its fence and one slot, so that calls follow each other in one worker."""

from collections.abc import Callable, Iterator
from contextlib import closing

import pytest

from tests.common.executors.reuse.calls import Caller
from tests.stage1.conftest import agents  # noqa: F401
from tests.stage1.processes import AgentProcess
from tests.support.servers import USUAL, SharedDatabase


@pytest.fixture(scope="module")
def cgroups() -> str:
    return "auto"


@pytest.fixture(scope="module")
def caller(
    shared_servers: Callable[[str], SharedDatabase], tmp_path_factory: pytest.TempPathFactory, cgroups: str
) -> Iterator[Caller]:
    server = shared_servers(USUAL)
    server.empty()
    home = tmp_path_factory.mktemp("home")
    with closing(AgentProcess(server.url, home, 1, slots=1, cgroups=cgroups)) as agent:
        agent.ready()
        yield Caller(server.client())
        agent.term()
        assert agent.exit_code() == 0
        assert "Traceback" not in agent.log
    server.empty()

"""The executors of an agent, and an application that they call."""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from stage5_ops.agents.http.executor import HttpExecutor
from stage5_ops.agents.secrets.executor import SecretsExecutor
from stage5_ops.agents.secrets.wiring import owner_of
from stage5_ops.agents.values.executor import ValuesExecutor
from tests.common.executors.conftest import Attempt, task_of
from tests.stage5.agents.http.application import Application, serving
from tests.stage5.agents.users.agents import Agent


class Caller:
    """Starts calls on an agent. `secret` becomes the variable $SECRET."""

    def __init__(self, agent: Agent) -> None:
        owner = partial(owner_of, agent.users)
        calls = HttpExecutor(agent.users, agent.users.context_of)
        self._executor = SecretsExecutor(ValuesExecutor(calls, owner, agent.directory), owner, agent.directory)

    def __call__(self, http: dict[str, Any], secret: str = "", **spec: Any) -> Attempt:
        task = task_of("", http=http, secrets={"SECRET": "key"} if secret else {}, **spec)
        return Attempt(self._executor, replace(task, secret_values={"key": secret} if secret else {}))


@pytest.fixture(scope="module")
def call(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Caller]:
    with Agent(tmp_path_factory.mktemp("agent")) as agent:
        yield Caller(agent)


@pytest.fixture
def app() -> Iterator[Application]:
    with serving() as application:
        yield application

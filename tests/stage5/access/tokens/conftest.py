"""APIs with a console in this process, on one fake Redis."""

import threading
from collections.abc import Callable
from typing import Any

import pytest

from common.domain.errors import Unanswered, Unavailable, UnknownMethod
from stage5_ops.access.tokens.store import create_admin_token
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, MakeApi, backend, make_api, tokens

__all__ = ["backend", "make_api", "tokens"]

PATH = "/api/v1/tokens"


class Managers:
    """The service as an API sees it: it records calls, and can be away, frozen, or lose answers."""

    def __init__(self, service: object) -> None:
        self._service = service
        self.calls: list[tuple[str, tuple[Any, ...]]] = []
        self.away = ""
        """Why calls fail; '' if they don't."""
        self.lose: list[str] = []
        """Operations whose next answer is lost."""
        self.lack: list[str] = []
        """Operations that the task-managers don't have."""
        self.freeze: list[threading.Event] = []
        """The next calls for hashes hold their answers back until these are set."""

    def __getattr__(self, name: str) -> Callable[..., Any]:
        def call(*given: Any, **named: Any) -> Any:
            self.calls.append((name, given))
            if self.away:
                raise Unavailable(self.away)
            if name in self.lack:
                raise UnknownMethod.lacking(name)
            result = getattr(self._service, name)(*given, **named)
            if name == "token_hashes" and self.freeze:
                self.freeze.pop().wait(30)
            if name in self.lose:
                self.lose.remove(name)
                raise Unanswered("the connection broke")
            return result

        return call

    def count(self, name: str) -> int:
        return sum(called == name for called, _ in self.calls)


def ask(api: ConsoleApp, secret: str, method: str = "GET", path: str = PATH, **body: Any) -> Any:
    """Send a request with a token."""
    headers = {"Authorization": f"Bearer {secret}"} if secret else {}
    return api.app.test_client().open(path, method=method, json=body or None, headers=headers)


@pytest.fixture
def managers(backend: ConsoleBackend) -> Managers:
    return Managers(backend.service)


@pytest.fixture
def admin(backend: ConsoleBackend) -> str:
    """The secret of the stored token `admin`."""
    return create_admin_token(backend.store)


@pytest.fixture
def api(make_api: MakeApi, managers: Managers) -> ConsoleApp:
    """An API as `dts server` starts it."""
    return make_api(managers, api_require_token=True, rpc_secret="shared")

"""An API with a console in this process, as `dts server` starts it."""

from typing import Any

from common.process.tokens import hash_secret
from tests.stage5.access.tokens.conftest import admin, api, ask, managers
from tests.stage5.console.conftest import ConsoleApp, backend, make_api, tokens

__all__ = ["admin", "api", "backend", "make_api", "managers", "tokens"]

TOKENS = "/api/v1/join-tokens"


def new_token(api: ConsoleApp, admin: str, **body: Any) -> str:
    answer = ask(api, admin, "POST", TOKENS, **body)
    assert (answer.status_code, answer.headers["Cache-Control"]) == (201, "no-store"), answer.json
    return str(answer.json["token"])


def join(api: ConsoleApp, token: str, agent: str = "db1", credential: str = "") -> Any:
    """Send a join. By default the credential is the agent's name."""
    digest = hash_secret(credential or agent)
    return ask(api, "", "POST", "/agent/v1/join", token=token, agent=agent, credentialHash=digest)

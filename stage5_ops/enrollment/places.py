"""Where the commands find join tokens and agents: through the API, or in the store itself. Internal."""

from collections.abc import Mapping
from math import ceil

from common.domain.status import Answer
from dts_client.agents import Agents
from dts_client.http import Document, Http


class ApiPlace(Agents):
    """The REST API."""

    def __init__(self, http: Http) -> None:
        self._http, self.url = http, http.urls


class StorePlace:
    """The store, with the methods of ApiPlace."""

    url = ""

    def __init__(self, service: object) -> None:
        # Imported here, because only this needs a Redis client.
        from stage5_ops.enrollment import operations

        self._service, self._issue = operations.Enrollment.on(service), operations.issue

    def create_join_token(self, labels: Mapping[str, str], *, expires: float, uses: int, reuse: str) -> Document:
        from stage5_ops.enrollment.models import NewJoinToken

        asked = NewJoinToken(labels=dict(labels), seconds=ceil(expires), uses=uses, reuse=reuse or None)
        return self._issue(self._service, asked, "cli")

    def join_tokens(self) -> list[Document]:
        return self._service.list_join_tokens()

    def revoke_join_token(self, token_id: str) -> bool:
        return self._service.revoke_join_token(token_id, "cli") is not Answer.NOT_FOUND

    def revoke_agent(self, agent: str) -> bool:
        return self._service.revoke_agent(agent, "cli") is not Answer.NOT_FOUND

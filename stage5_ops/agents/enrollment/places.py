"""Where the commands find join tokens and agents: through the API, or in the store itself. Internal."""

from collections.abc import Mapping, Sequence
from functools import partial
from math import ceil
from typing import TYPE_CHECKING, cast

from common.domain.status import Answer
from dts_client.agents import TOKENS, Agents
from dts_client.http import Document, Http, Refused
from stage5_ops.agents.enrollment.documents import IssuedJoinToken, ListedJoinToken

if TYPE_CHECKING:
    from common.service.tasks import TaskService


class ApiPlace(Agents):
    """The REST API."""

    def __init__(self, http: Http) -> None:
        self._http, self.api, self.url = http, http, http.urls

    def create_server_token(self, seconds: int) -> IssuedJoinToken:
        return cast(IssuedJoinToken, self._http.ask("POST", TOKENS, {"server": True, "seconds": seconds}, again=False))

    def loans(self) -> list[Document]:
        try:
            return super().loans()
        except Refused:
            # Servers before 0.12.0 lack the route.
            return []


class StorePlace:
    """The store, with the methods of ApiPlace."""

    url, api = "", None

    def __init__(self, service: "TaskService") -> None:
        # Imported here, because only this needs a Redis client.
        from stage5_ops.agents.enrollment import operations

        self._service, self._issue = operations.Enrollment.on(service), partial(operations.issue, service)
        self._relabel = partial(operations.relabel, service)
        self.loans = partial(operations.loans_of, service)

    def create_join_token(
        self, labels: Mapping[str, str] | None, *, expires: float, uses: int, reuse: str
    ) -> IssuedJoinToken:
        from stage5_ops.agents.enrollment.models import NewJoinToken

        given = {} if labels is None else {"labels": dict(labels)}
        asked = NewJoinToken(**given, seconds=ceil(expires), uses=uses, reuse=reuse or None, server=False)
        return self._issue(asked, "cli")

    def create_server_token(self, seconds: int) -> IssuedJoinToken:
        from stage5_ops.agents.enrollment.models import NewJoinToken

        return self._issue(NewJoinToken(server=True, seconds=seconds, uses=1, reuse=None), "cli")

    def join_tokens(self) -> list[ListedJoinToken]:
        return self._service.list_join_tokens()

    def revoke_join_token(self, token_id: str) -> bool:
        return self._service.revoke_join_token(token_id, "cli") is not Answer.NOT_FOUND

    def label_agent(self, agent: str, labels: Mapping[str, str], *, remove: Sequence[str]) -> dict[str, str] | None:
        from stage5_ops.agents.enrollment.models import LabelChange

        return self._relabel(agent, LabelChange(labels=dict(labels), remove=list(remove)), "cli")

    def revoke_agent(self, agent: str) -> bool:
        return self._service.revoke_agent(agent, "cli") is not Answer.NOT_FOUND

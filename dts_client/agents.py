"""Join tokens and joined agents, by the REST API. docs/agents.md explains them."""

from collections.abc import Mapping, Sequence
from math import ceil

from dts_client.http import Document, Http, Refused
from dts_client.resources import condition, if_found, item_path
from dts_client.times import Duration, seconds

TOKENS = "/api/v1/join-tokens"


class Agents:
    """The machines that join a server; results are dicts as in the API's JSON. Thread-safe.

    All but `joined_agents` and `loans` need the role admin. Raises NotAllowed, Refused, Unavailable and Unanswered.
    """

    _http: Http

    def create_join_token(
        self, labels: Mapping[str, str] | None = None, *, expires: Duration = 3600, uses: int = 1, reuse: str = ""
    ) -> Document:
        """Create a token for `dts agent join`, and return it with its secret as `token`. Never sent twice.

        Agents that join with it get `labels`. `reuse` is the name of a revoked agent that the new one takes,
        with that agent's labels if `labels` is None.
        """
        given = {} if labels is None else {"labels": dict(labels)}
        body = {**given, "seconds": ceil(seconds(expires)), "uses": uses, "reuse": reuse or None}
        return self._http.ask("POST", TOKENS, body, again=False)

    def join_tokens(self) -> list[Document]:
        """Return the join tokens without their secrets. Their `state` is valid, used, expired or revoked."""
        return list(self._http.ask("GET", TOKENS)["joinTokens"])

    def revoke_join_token(self, token_id: str) -> bool:
        """Revoke a join token, and return whether it exists. Agents that have joined with it stay."""
        return self._revoke("DELETE", item_path(TOKENS, token_id))

    def joined_agents(self) -> list[Document]:
        """Return the agents that have joined, also revoked ones."""
        return list(self._http.ask("GET", "/api/v1/joined-agents")["joinedAgents"])

    def label_agent(
        self, agent: str, labels: Mapping[str, str] | None = None, *, remove: Sequence[str] = ()
    ) -> dict[str, str] | None:
        """Set and remove labels of a joined agent. Returns all its labels, or None if it has not joined."""
        body = {"labels": dict(labels or {}), "remove": [remove] if isinstance(remove, str) else list(remove)}
        path = f"{item_path('/api/v1/agents', agent)}/labels"
        answer = if_found(lambda: self._http.ask("POST", path, body), self.joined_agents)
        return None if answer is None else dict(answer["labels"])

    def revoke_agent(self, agent: str) -> bool:
        """End the access of a joined agent at once. Returns whether an agent has joined with this name."""
        return self._revoke("POST", f"{item_path('/api/v1/agents', agent)}/revoke")

    def declare_agent_lost(self, agent: str, *, dry_run: bool = False, spare: str = "") -> Document | None:
        """Say that an agent's machine is off, which releases the `tasks` with `on_agent_lost="wait"` that wait for it.

        If they still run there, they then run twice at once. With `dry_run` it only lists them. Returns None if there
        is no such agent. Raises Refused if it has a lease, unless `spare` is the `boot` that a dry run has returned.
        Then it releases only the tasks of earlier boots.
        """
        return lost_agent(self._http, agent, declare=not dry_run, spare=spare)

    def loans(self) -> list[Document]:
        """Return the machines that are offered or lent by your projects, or to them."""
        return list(self._http.ask("GET", "/api/v1/loans")["loans"])

    def give_agent(self, agent: str, project: str) -> Document:
        """Give a joined machine without tasks to another project. Only admins of the server can."""
        return change_owners(self._http, "give", agent, project)

    def share_agent(self, agent: str, project: str) -> Document:
        """Offer a machine to another project, whose admin must accept it."""
        return change_owners(self._http, "share", agent, project)

    def accept_agent(self, agent: str) -> Document:
        """Accept a loan. The machine's owner can then read and change all that runs there, also secrets."""
        return change_owners(self._http, "accept", agent, None)

    def unshare_agent(self, agent: str, project: str | None = None) -> Document:
        """End a loan, as its owner or its guest. `project` names the guest if there are several."""
        return change_owners(self._http, "unshare", agent, project)

    def _revoke(self, method: str, path: str) -> bool:
        return if_found(lambda: self._http.ask(method, path), self.joined_agents) is not None


def change_owners(http: Http, verb: str, agent: str, project: str | None) -> Document:
    """Give a machine away, or change a loan."""
    path = f"{item_path('/api/v1/agents', agent)}/{verb}"
    return http.ask("POST", path, condition("project", project, "the project"), again=verb != "unshare")


def lost_agent(http: Http, agent: str, *, declare: bool, spare: str = "") -> Document | None:
    """Like Agents.declare_agent_lost."""
    query = [("spare", spare)] if spare and declare else []
    try:
        return http.ask("POST" if declare else "GET", f"{item_path('/api/v1/agents', agent)}/lost", query=query)
    except Refused as error:
        # The 404 may be for the route, which stage 4 lacks.
        if error.status != 404 or agent in {one["agent"] for one in http.ask("GET", "/api/v1/agents")["agents"]}:
            raise
        return None

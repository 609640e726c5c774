"""The operations that task-apis call for joined agents. People never call them. Internal."""

from collections.abc import Callable, Sequence
from functools import cached_property, partial
from typing import Any

from common.features.operations import codecs
from common.features.operations.declarations import From, Operations, changes, reads
from common.process.tokens import Role
from stage5_ops.agents.enrollment.identity_store import Identities, Identity
from stage5_ops.agents.gateway.manager.attempts import JoinedAttempts
from stage5_ops.agents.gateway.manager.leases import JoinedLeases
from stage5_ops.agents.gateway.manager.needs import JoinedNeeds
from stage5_ops.agents.gateway.scheduling.wakeup_store import Wakeups
from stage5_ops.agents.presence.store import REACHABLE_EVERY, Presence
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.calls import CALLS
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.parsing import parse
from stage5_ops.history.artifacts.manager.requests import artifact_handlers


class Gateway(Operations):
    """A refusal is returned as a code of errors.ERRORS and a text, because RPC can't carry it as an error."""

    @changes(None, None, result=codecs.TUPLE, private=lambda call: call["path"] == protocol.START.path)
    def agent_request(self, path: str, credential_hash: str, body: str, lease: float) -> tuple[str, str]:
        """Answer a request of a joined agent. Returns '' and the answer as JSON, or a refusal.

        `lease` is the length of new leases, in seconds. The credential is checked each time, so revoking works at once.
        """
        try:
            call = CALLS.get(path)
            if call is None:
                raise Refused("UNAVAILABLE", "a task-manager is older than this task-api")
            who = _admitted(self._identities.whose(credential_hash))
            request = parse(call, body)
            more = (lease,) if call is protocol.LEASE else ()
            return "", self._handlers[call.name](who, request, *more).model_dump_json()
        except Refused as refused:
            return refused.code, str(refused)

    @changes(None, None, private=lambda call: call["path"] == protocol.START.path)
    def agent_requests(self, path: str, requests: Sequence[Sequence[str]], lease: float) -> list[tuple[str, str]]:
        """Answer requests of one kind, each a hash of a credential and a body, as `agent_request` does."""
        return [self.agent_request(path, credential_hash, body, lease) for credential_hash, body in requests]

    @reads(Role.ADMIN, project=From.SERVER)
    def check_credentials(self, hashes: Sequence[str]) -> list[tuple[str, str]]:
        """Return for each hash of a credential '' and its agent, or a refusal."""

        def check(credential_hash: str) -> tuple[str, str]:
            try:
                return "", _admitted(self._identities.whose(credential_hash)).agent
            except Refused as refused:
                return refused.code, str(refused)

        return list(map(check, hashes))

    @reads(Role.ADMIN, project=From.SERVER, result=codecs.TUPLE)
    def agent_wakeups(self, cursor: str, wait: float) -> tuple[str, list[str]]:
        """Return the next cursor, and the agents whose polls should look again; see Wakeups.after.

        Each call also proves that agents can reach the server. Without that, schedulers count none of them as lost.
        """
        self._presence.reachable()
        return Wakeups(self._store.redis, self._store.keys).after(cursor, min(wait, REACHABLE_EVERY))

    @cached_property
    def _identities(self) -> Identities:
        return Identities(self._store.redis, self._store.keys)

    @cached_property
    def _presence(self) -> Presence:
        return Presence(self._store.redis, self._store.keys)

    @cached_property
    def _handlers(self) -> dict[str, Callable[..., protocol.Model]]:
        leases, attempts, needs = JoinedLeases(self._store), JoinedAttempts(self._store), JoinedNeeds(self._store)
        handlers: dict[protocol.Call[Any, Any], Callable[..., protocol.Model]] = {
            protocol.LEASE: leases.take,
            protocol.RENEW: leases.renew,
            protocol.RELEASE: leases.release,
            protocol.POLL: leases.desired_state,
            protocol.START: attempts.start,
            protocol.OUTPUT: attempts.output,
            protocol.REPORT: attempts.report,
            protocol.NEEDS: needs.results,
            protocol.NEEDED_OUTPUT: needs.output,
        }
        handlers |= {call: partial(_by_name, one) for call, one in artifact_handlers(self._store).items()}
        return {call.name: handler for call, handler in handlers.items()}


def _by_name(handle: Callable[[str, Any], protocol.Model], who: Identity, request: Any) -> protocol.Model:
    return handle(who.agent, request)


def _admitted(who: Identity | None) -> Identity:
    if who is None:
        raise Refused("UNAUTHENTICATED", "this server does not know the credential; join it with `dts agent join`")
    if who.revoked:
        raise Refused("REVOKED", f"agent {who.agent!r} was revoked; it needs a new token to join again")
    return who


OPERATIONS = [Gateway]

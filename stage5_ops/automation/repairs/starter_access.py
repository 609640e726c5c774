"""Checks that whoever has started a repair has not lost their access since.

A logout or the regular end of a session takes no rights away, so it does not stop a repair.
"""

from common.domain.rights import Grant, Rights, Role
from common.process.tokens import Token, Tokens
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.login.documents import StoredSession
from stage5_ops.access.login.identity import person_id
from stage5_ops.access.login.roles import grants_of
from stage5_ops.access.login.session_store import SessionStore
from stage5_ops.access.tokens.documents import TokenRecord
from stage5_ops.access.tokens.store import TokenStore, token_of
from stage5_ops.automation.repairs.store import StoredRepair

_SETTING_TOKEN = "admin"  # noqa: S105 - a name
"""The name of DTS_API_TOKEN, which a task-manager need not have."""


def stored_token_of(store: TaskStore, by: str) -> TokenRecord | None:
    """Return the stored token that has the name of this caller. Raises Unavailable."""
    name = by.partition("/")[2]
    return next((record for record in TokenStore(store).records() if record["name"] == name), None)


class StarterAccess:
    """`file_tokens` are those of DTS_API_TOKENS, if this task-manager has that setting."""

    def __init__(self, store: TaskStore, file_tokens: Tokens | None) -> None:
        self._store = store
        self._file_tokens = file_tokens

    def why_lost(self, repair: StoredRepair) -> str:
        """Return why the repair must stop, or ''. Raises Unavailable."""
        name = repair.created_by.partition("/")[2]
        if not name:
            # The API needs no tokens.
            return ""
        if person_id(name):
            return self._why_person_lost(repair, name)
        if self._has_lost_token(repair, name):
            english = "the token {}, which started it, was revoked, has expired or has lost its role"
            return phrase("repairs.token-lost", english, name)
        return ""

    def _has_lost_token(self, repair: StoredRepair, name: str) -> bool:
        record = stored_token_of(self._store, repair.created_by)
        if repair.token_created_at:
            # A new token may have got the name of the revoked one.
            is_same = record and record["createdAt"] == repair.token_created_at
            return not (record and is_same and self._is_enough(token_of(record), repair))
        if record or name == _SETTING_TOKEN or not self._file_tokens or self._file_tokens.unread():
            return False
        return not self._is_enough(self._file_tokens.named(name), repair)

    def _is_enough(self, token: Token | None, repair: StoredRepair) -> bool:
        return token is not None and not token.expired(self._store.now()) and _may_repair(token.rights, repair)

    def _why_person_lost(self, repair: StoredRepair, name: str) -> str:
        sessions = SessionStore(self._store)
        if sessions.revoked_at(person_id(name)) >= repair.created_at:
            return phrase("repairs.login-ended", "the login of {}, who started it, was ended", name)
        # dts learns of a changed role only at the next login.
        for session in sessions.newest(person_id(name))[:1]:
            if session["createdAt"] >= repair.created_at and not _may_repair(_rights_of(session), repair):
                return phrase("repairs.role-lost", "{}, who started it, is no longer an operator of its jobs", name)
        return ""


def _rights_of(session: StoredSession) -> Rights:
    everywhere = tuple(Grant(role) for role in Role if role == session["role"])
    return Rights(grants_of(session) or everywhere)


def _may_repair(rights: Rights, repair: StoredRepair) -> bool:
    return all(rights.allows(Role.OPERATOR, project) for project in repair.projects_text.split())

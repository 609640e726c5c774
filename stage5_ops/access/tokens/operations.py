"""The operations on tokens. Secrets are created where they are shown; only their hashes are sent and stored."""

import secrets
from collections.abc import Sequence

from common.domain.errors import Rejected, Unanswered, Unavailable, UnknownMethod
from common.domain.status import Answer
from common.domain.tracing import caller
from common.process.tokens import NAME, Role, hash_secret, jobs_of_role
from common.service.audit import Audited
from common.service.codecs import ANSWER
from common.service.operations import From, Operations, changes, reads, retry_once
from common.service.tasks import TaskService
from stage5_ops.access.exposure import ExposureWarning, exposure_warning
from stage5_ops.access.tokens.documents import LinkCreation, NewLink, PublicToken, TokenCreation, TokenRecord
from stage5_ops.access.tokens.places import PATH, lost_secret
from stage5_ops.access.tokens.store import CREATED, MAX_DAYS, TokenStore, new_secret, token_of, why_refused
from stage5_ops.console.sessions import LINK_PATH

_CREATED = Audited(CREATED, changed=lambda name, result: [name] if result["answer"] == Answer.OK else [])


class StoreTokens(Operations):
    """The operations on tokens."""

    @reads(Role.ADMIN, f"GET {PATH}", project=From.SERVER)
    def list_tokens(self) -> list[PublicToken]:
        """List the tokens in the store, with their last use and login links. Tokens in a token file are not listed."""
        tokens, now = TokenStore(self._store), self._store.now()
        used, links = tokens.last_uses(), tokens.links(now)
        return [
            _public(record)
            | {"lastUsedAt": used.get(record["name"]), "expired": bool((one := token_of(record)) and one.expired(now))}
            | {"links": links.get(record["digest"], [])}
            for record in tokens.records()
        ]

    @reads(Role.ADMIN, project=From.SERVER)
    def token_hashes(self) -> list[TokenRecord]:
        """Return the tokens with their hashes, for the APIs that check them."""
        return TokenStore(self._store).records()

    @changes(_CREATED, Role.ADMIN, f"POST {PATH}", project=From.SERVER)
    def create_token(self, name: str, role: str, digest: str, days: int | None, by: str) -> TokenCreation:
        """Store the hash of a new token. Raises Rejected if an argument is invalid."""
        return self._create(name, role, digest, days, by, jobs=())

    # Not an argument of create_token, whose call has to stay the same for APIs and task-managers of 0.3.0.
    @changes(_CREATED, Role.ADMIN, project=From.SERVER)
    def create_runner_token(
        self, name: str, jobs: Sequence[str], digest: str, days: int | None, by: str
    ) -> TokenCreation:
        """Like `create_token`, for a runner with these job patterns."""
        return self._create(name, Role.RUNNER, digest, days, by, jobs=jobs)

    def _create(
        self, name: str, role: str, digest: str, days: int | None, by: str, *, jobs: Sequence[str]
    ) -> TokenCreation:
        if not NAME.fullmatch(name) or role not in list(Role) or not (days is None or 1 <= days <= MAX_DAYS):
            raise Rejected("the name, role or days of the token are invalid; see `dts token new --help`")
        try:
            jobs = jobs_of_role(role, jobs)
        except ValueError as error:
            raise Rejected(str(error)) from None
        by = f"{by}/{user}" if (user := caller.get().user) else by
        answer, record = TokenStore(self._store).create(name, Role(role), digest, days, by, jobs=jobs)
        return {"answer": str(answer), "token": _public(record) if record else None}

    @changes("token.revoke", Role.ADMIN, f"DELETE {PATH}/{{name}}", project=From.SERVER, result=ANSWER)
    def revoke_token(self, name: str, digest: str, by: str) -> Answer:
        """Revoke the token with this name and hash. Returns OK, SAME or NOT_FOUND."""
        return TokenStore(self._store).revoke(name, digest, by)

    @changes(Audited("token.link", _CREATED.changed), Role.ADMIN, f"POST {PATH}/{{name}}/link", project=From.SERVER)
    def create_login_link(self, name: str, link: str, by: str) -> LinkCreation:
        """Store the hash of a token's login link, in place of its earlier one."""
        tokens = TokenStore(self._store)
        token = next((token_of(record) for record in tokens.records() if record["name"] == name), None)
        if token is None or token.expired(self._store.now()):
            return {"answer": str(Answer.NOT_FOUND), "expiresAt": ""}
        answer, expires = tokens.create_link(name, token.digest, link, by)
        return {"answer": str(answer), "expiresAt": expires}

    @reads(Role.ADMIN, project=From.SERVER)
    def login_link_creator(self, name: str, link: str) -> str:
        """Return who has created the token's login link with this hash; '' if that is unknown."""
        return TokenStore(self._store).link_creator(name, link)

    @changes("token.login", None, result=ANSWER)
    def use_login_link(self, name: str, digest: str, link: str, session: str, by: str) -> Answer:
        """Use up a login link of the token with this name and hash. Returns OK, SAME or NOT_FOUND."""
        answer = TokenStore(self._store).use_link(name, digest, link, session)
        if answer is not Answer.NOT_FOUND:
            self._store.await_replicas()
        return answer

    @changes(None, None)
    def record_token_use(self, name: str, digest: str) -> None:
        """Record that an API has accepted this token."""
        TokenStore(self._store).use(name, digest)

    @changes(None, None)
    def record_logout(self, session: str) -> None:
        """End the console's session of a token that has this id."""
        TokenStore(self._store).record_logout(session)
        self._store.await_replicas()

    @reads(Role.VIEWER, project=From.SERVER, fresh=1.0)
    def has_logged_out(self, session: str) -> bool:
        """Return whether `record_logout` has ended this session."""
        return TokenStore(self._store).has_logged_out(session)


OPERATIONS = [StoreTokens]


class TokenRefused(Rejected):
    """The store did not create a token. `answer` is CONFLICT, TERMINAL or FULL."""

    def __init__(self, answer: Answer, name: str) -> None:
        super().__init__(why_refused(answer, name))
        self.answer = answer


def issue(
    service: TaskService, name: str, role: str, days: int | None, by: str, *, jobs: Sequence[str] = ()
) -> PublicToken:
    """Create a token, and return it with its secret as `token`. Raises Rejected, Unavailable and Unanswered.

    Only a runner has `jobs`, and only an operator a `warning`. If the store refuses the token, the error is a
    TokenRefused.
    """
    secret, tokens = new_secret(), StoreTokens.on(service)
    # First, so that nothing delays the only answer that has the secret.
    warning = exposure_warning(service, [Role.OPERATOR]) if role == Role.OPERATOR else ExposureWarning()

    def create() -> TokenCreation:
        if role == Role.RUNNER:
            return tokens.create_runner_token(name, list(jobs), hash_secret(secret), days, by)
        return tokens.create_token(name, role, hash_secret(secret), days, by)

    try:
        result = retry_once(create)
    except UnknownMethod as error:
        raise Unavailable("a task-manager is too old for the role runner; upgrade all of them") from error
    except Unanswered as error:
        raise Unanswered(f"{error}. {lost_secret(name)}") from error
    if not result["token"]:
        raise TokenRefused(Answer(result["answer"]), name)
    return {"token": secret, **result["token"], **warning}


def issue_link(service: TaskService, name: str, by: str) -> NewLink | None:
    """Internal. Create a login link; None if there is no valid token with this name. Raises like `revoke`."""
    # Hexadecimal, because chat programs cut punctuation off the end of a link.
    secret = f"{name}.{secrets.token_hex(24)}"
    try:
        expires = retry_once(lambda: StoreTokens.on(service).create_login_link(name, hash_secret(secret), by))[
            "expiresAt"
        ]
    except UnknownMethod as error:
        raise Unavailable("a task-manager is too old for login links; upgrade all of them") from error
    return {"name": name, "path": f"{LINK_PATH}#{secret}", "expiresAt": expires} if expires else None


def revoke(service: TaskService, name: str, by: str) -> bool:
    """Revoke the token with this name. Returns whether it existed. Raises Unavailable and Unanswered."""
    tokens = StoreTokens.on(service)
    # With the hash, a repeated or late call can't revoke a newer token of the same name.
    digest = next((record["digest"] for record in tokens.token_hashes() if record["name"] == name), None)
    return digest is not None and retry_once(lambda: tokens.revoke_token(name, digest, by)) is not Answer.NOT_FOUND


def _public(record: TokenRecord) -> PublicToken:
    return {
        "name": record["name"],
        "role": record["role"] or None,
        "until": record["until"] or None,
        "createdAt": record["createdAt"] or None,
        "createdBy": record["createdBy"] or None,
        "jobs": record["jobs"] or None,
    }

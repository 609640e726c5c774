"""Translates the errors of Redis to errors of dts, by a table of its error codes.

https://redis.io/docs/latest/develop/reference/protocol-spec/#simple-errors
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from redis import exceptions

from common.domain.errors import STORE_ERROR, CorruptTask, Unanswered, Unavailable, Unready
from common.text.phrases import Phrase


@dataclass(frozen=True, slots=True)
class ErrorRule:
    """An error with which Redis refuses a command. Nothing was done, and the command may work later."""

    meaning: str
    """The cause and what to do, for the operator."""
    moved: bool = False
    """Whether another server may be the primary now, so that the client should reconnect."""


_REPLICA = "it is a replica; use the address of its primary. After a failover, dts finds the new primary by itself"
_SLOTS = (
    "it is a Redis Cluster, where all keys of dts must be in one hash slot; "
    "set DTS_NAMESPACE='{dts}:', with the braces, for all processes"
)
_OTHER_NODE = (
    "it is a node of a Redis Cluster, and another node has these keys; set DTS_NAMESPACE='{dts}:', and DTS_REDIS_URL "
    "to the master of that slot. dts does not follow redirections (`dts docs deployment`)"
)
_LOGIN = "it requires a password; set DTS_REDIS_USER and DTS_REDIS_PASSWORD, or put both into the URL"

ERROR_TABLE: Mapping[str, ErrorRule] = {
    "BUSY": ErrorRule("it is running a long script; redis-cli SCRIPT KILL ends it if it has written nothing"),
    "CLUSTERDOWN": ErrorRule("its cluster is incomplete; redis-cli CLUSTER INFO shows what is missing"),
    "CROSSSLOT": ErrorRule(_SLOTS),
    "DENIED": ErrorRule("it accepts only clients on its own machine (protected mode); set a password there"),
    "EXECABORT": ErrorRule("it refused a part of the transaction, and did none of it"),
    "LOADING": ErrorRule("it is still loading its data; that ends by itself"),
    "MASTERDOWN": ErrorRule(
        "it is a replica that lost its primary; use the address of the primary, or wait for the failover",
        True,
    ),
    "MAXCLIENTS": ErrorRule("it has too many clients; close some, or raise its maxclients"),
    "MISCONF": ErrorRule("it can't write to its disk; free some space there, but keep the files of Redis"),
    "MOVED": ErrorRule(_OTHER_NODE, moved=True),
    "ASK": ErrorRule("its cluster is moving the keys of dts to another node; then set DTS_REDIS_URL to that node"),
    "NODATABASE": ErrorRule("it has no such database; correct the number in DTS_REDIS_URL. A Redis Cluster has only 0"),
    "NOAUTH": ErrorRule(_LOGIN),
    "NOPERM": ErrorRule("the user lacks a permission; `dts docs security` lists those that dts needs"),
    "NOPROTO": ErrorRule(
        "dts needs the protocol RESP3; use Redis 7 or newer. Behind a proxy, set DTS_REDIS_URL to the primary itself"
    ),
    "NOREPLICAS": ErrorRule(
        "too few replicas are connected for its min-replicas-to-write; start them. "
        "Without a replica, a failover would lose what it accepts"
    ),
    "OOM": ErrorRule("its memory is full; give it more (CONFIG SET maxmemory), and see `dts status`"),
    "READONLY": ErrorRule(_REPLICA, moved=True),
    "REDIRECT": ErrorRule(_REPLICA, moved=True),
    "TRYAGAIN": ErrorRule("its cluster is moving these keys; that ends by itself"),
    "UNBLOCKED": ErrorRule("it has just become a replica; dts continues when it has found the new primary", moved=True),
    "WRONGPASS": ErrorRule("wrong user or password; check DTS_REDIS_USER and DTS_REDIS_PASSWORD"),
}
"""Refusals by error code. MAXCLIENTS and NODATABASE are not codes of Redis, which has none for these refusals."""

_NEEDS_CLIENT_CERTIFICATE = "it requires a client certificate; set DTS_REDIS_CERTIFICATE and DTS_REDIS_KEY"
_WRONG_HOST_NAME = "its certificate is for other names; use one of them in DTS_REDIS_URL"
ANNOUNCED = "the master that the Sentinels announce"
_TLS_CAUSES: Mapping[str, str] = {
    ANNOUNCED: (
        "its certificate is not for the address that the Sentinels announce. Set `sentinel resolve-hostnames yes` and "
        "`sentinel announce-hostnames yes` on them, and use the certificates' names in `sentinel monitor` and "
        "`replica-announce-ip`; or add the addresses to the certificates"
    ),
    "CERTIFICATE_REQUIRED": _NEEDS_CLIENT_CERTIFICATE,
    "EOF occurred in violation of protocol": _NEEDS_CLIENT_CERTIFICATE,
    "Hostname mismatch": _WRONG_HOST_NAME,
    "IP address mismatch": _WRONG_HOST_NAME,
    "certificate has expired": "its certificate has expired; renew it",
    "CERTIFICATE_VERIFY_FAILED": "its certificate was issued by an unknown CA; set DTS_REDIS_CA",
    "WRONG_VERSION_NUMBER": "it does not use TLS on this port; write redis instead of rediss in DTS_REDIS_URL",
}
"""The causes of failed TLS connections, by words of their errors; the first match counts."""

NEEDS_SCRIPTS = (
    "dts needs Lua scripts that may compute the names of their keys; "
    "allow them in the settings of the server or its proxy, or set DTS_REDIS_URL to a primary without a proxy"
)
_UNDECLARED_KEYS = re.compile("bad lua script for redis cluster|KEYS array|undeclared key")
"""How proxies and Dragonfly refuse such scripts. They have no error code for it."""

_ERROR_CODE_PATTERN = re.compile(rf"(?:^(?:ERR )?|: -)({'|'.join(ERROR_TABLE)})\b")
"""At the start of an error, or where older servers quote it in that of a script."""
_ADDED_TEXT = re.compile(r"^Command # \d+ .* caused error: |\.? script: \w+, on @\S+:\d+\.?$", re.DOTALL)
"""Text that redis-py and the server add to an error message, such as the command."""
_CODE_OF_CLASS: Mapping[type[Exception], str] = {
    exceptions.BusyLoadingError: "LOADING",
    exceptions.ClusterDownError: "CLUSTERDOWN",
    exceptions.ExecAbortError: "EXECABORT",
    exceptions.MasterDownError: "MASTERDOWN",
    exceptions.MaxConnectionsError: "MAXCLIENTS",
    exceptions.NoPermissionError: "NOPERM",
    exceptions.OutOfMemoryError: "OOM",
    exceptions.ReadOnlyError: "READONLY",
    exceptions.TryAgainError: "TRYAGAIN",
    exceptions.AuthenticationError: "NOAUTH",
}
"""Codes of errors for which redis-py has a class: it removes the code from their message."""


def find_error_rule(error: Exception) -> ErrorRule | None:
    """Look up an error in ERROR_TABLE, which lists the errors with which Redis refuses a command.

    Returns None for any other error, such as a timeout. In that case the command may have been carried out.
    """
    # Errors of a pipeline begin with the command, which can have any text.
    text = str(error).rpartition("caused error: ")[2]
    if "max number of clients" in text:
        return ERROR_TABLE["MAXCLIENTS"]
    if text.startswith(("SELECT is not allowed", "DB index is out of range")):
        return ERROR_TABLE["NODATABASE"]
    code = str(getattr(error, "status_code", ""))
    if code in ERROR_TABLE:
        return ERROR_TABLE[code]
    if found := _ERROR_CODE_PATTERN.search(text):
        return ERROR_TABLE[found[1]]
    if "invalid username-password" in text or "invalid password" in text:
        return ERROR_TABLE["WRONGPASS"]
    return next((ERROR_TABLE[code] for kind, code in _CODE_OF_CLASS.items() if isinstance(error, kind)), None)


def was_certainly_not_executed(error: Exception) -> bool:
    """Return whether the command was certainly not carried out, because it was not sent or was refused."""
    if _failed_to_connect(error):
        return True
    was_refused = find_error_rule(error) is not None
    # A Lua script can be denied a permission halfway through, after it has already written.
    return was_refused and not _script_lacked_permission(error)


class _Errors:
    """See `redis_errors`. A class, because each request uses it, and a generator takes twice as long."""

    def __enter__(self) -> None:
        """Nothing to prepare."""

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        """Raise the matching error of dts in place of an error of redis-py or of the socket."""
        if isinstance(error, exceptions.ResponseError | exceptions.ConnectionError | exceptions.TimeoutError | OSError):
            translated = _translate(error)
            if translated is not error:
                raise translated from error


_ERRORS = _Errors()


def redis_errors() -> _Errors:
    """Convert redis-py's errors to errors of dts, in a `with` block.

    Raises Unanswered if the command may have been carried out, Unavailable if it certainly was not, Unready
    if the server refused it, and CorruptTask if a key has an unexpected type.
    """
    return _ERRORS


def store_error(text: str) -> str:
    """Mark the message of an error as one of Redis, so that the console can name the server that is unavailable."""
    return Phrase(text, STORE_ERROR, text)


def is_refused_for_all_clients(error: Unavailable) -> bool:
    """Return whether a master refuses writes because of its disk or its replicas. It still answers reads."""
    cause = error.__cause__
    return isinstance(cause, Exception) and find_error_rule(cause) in (
        ERROR_TABLE["MISCONF"],
        ERROR_TABLE["NOREPLICAS"],
    )


def is_disk_full(message: str) -> bool:
    """Return whether an error says that Redis can't write to its disk. Its message keeps the code that Redis gave."""
    return "MISCONF" in message


def _translate(error: Exception) -> Exception:
    cause = next((cause for words, cause in _TLS_CAUSES.items() if words in str(error)), "")
    away = f"Redis is unavailable: {error}"
    if _failed_to_connect(error):
        return Unready(store_error(f"no TLS with Redis: {cause}: {error}")) if cause else Unavailable(store_error(away))
    if isinstance(error, exceptions.MaxConnectionsError):
        return Unready(
            store_error("this process has no free connection to Redis; raise max_connections in DTS_REDIS_URL")
        )
    if refusal := find_error_rule(error):
        words = _ADDED_TEXT.sub("", str(error)).rstrip(".")
        if refusal is ERROR_TABLE["NOPERM"]:
            return (Unanswered if _script_lacked_permission(error) else Unready)(
                store_error(f"Redis refuses it: {refusal.meaning}: {words}")
            )
        return Unready(store_error(f"Redis refuses it now: {refusal.meaning}: {words}"))
    if not isinstance(error, exceptions.ResponseError):
        return Unanswered(store_error(away + (f" If this happens each time, {cause}" if cause else "")))
    if "WRONGTYPE" in str(error):
        return CorruptTask(f"another program changed the type of a key: {error}")
    if _UNDECLARED_KEYS.search(words := _ADDED_TEXT.sub("", str(error))):
        # The script may have written other keys before.
        return Unanswered(store_error(f"Redis refuses it: {NEEDS_SCRIPTS}: {words}"))
    return error


def _failed_to_connect(error: Exception) -> bool:
    # In TLS 1.3 a server refuses a client after the handshake, so that the error looks like that of a command.
    return "connecting to" in str(error) or "CERTIFICATE_REQUIRED" in str(error)


def _script_lacked_permission(error: Exception) -> bool:
    """Return whether a script lacked a permission. It may have written before; other refusals come before any write."""
    return find_error_rule(error) is ERROR_TABLE["NOPERM"] and "script" in str(error)

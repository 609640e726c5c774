"""The store's operations as Lua scripts, one file each. README.md in this folder explains how they are written."""

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from typing import Any, NamedTuple

from redis import Redis
from redis.exceptions import NoScriptError, ResponseError

from common.domain.errors import DtsError, Unanswered
from common.domain.output import as_bytes
from common.domain.status import FINAL
from common.redis_client.connect import redis_errors
from common.redis_client.replication import ReplicatedClient, run_confirmed, run_script
from common.store.keys import Keys
from common.store.scripts.linker import Line, link, snapshot

READING = frozenset(
    {
        "leader",
        "summaries",
        "outline",
        "inspect",
        "members",
        "watch",
        "lines",
        "audit",
        "read_tail",
    }
)
"""The scripts of the core that write nothing that a replica must have."""

_FINAL = ",".join(sorted(FINAL))
_LINE = re.compile(r'(?:user_script|\[string "[^"]*"\]):(\d+)')
"""How Redis and fakeredis name a line."""


@cache
def source(name: str, folder: str = __name__) -> str:
    """Return the text that Redis gets for a script: the script itself, and the modules that it requires."""
    return "\n".join(line.text for line in link(name, folder))


class ScriptCall(NamedTuple):
    """The arguments of `Scripts.call`, for `Scripts.call_all`."""

    scripts: Scripts
    name: str
    actor: str
    keys: Sequence[str]
    args: Sequence[str | int | float | bytes]


class Scripts:
    """Calls the scripts on one Redis. Safe to share between threads; each call is one round trip.

    If the client waits for replicas, an answer means that the replicas have the change too
    (common.redis_client.replication).
    """

    def __init__(self, redis: Redis, keys: Keys, folder: str = __name__, *, only_read: bool = False) -> None:
        """`folder` is the package that has the scripts. Those of a plug-in can also require modules of the core.

        Scripts that `only_read` never wait for replicas.
        """
        # An upgrade replaces the files under a running process, and the new scripts may take other arguments.
        snapshot(folder)
        self._redis = redis
        self._folder = folder
        self._reading: frozenset[str] = frozenset()
        if folder == __name__:
            self._reading = READING
        self._direct: ReplicatedClient | None = None
        """The client, if it is one that can wait for replicas and these scripts may need that."""
        if isinstance(redis, ReplicatedClient) and not only_read:
            self._direct = redis
        self._indexes = keys.indexes
        self._registered: dict[str, Any] = {}

    def call(
        self,
        name: str,
        actor: str,
        keys: Sequence[str],
        args: Sequence[str | int | float | bytes],
        after: Sequence[str | float] = (),
        *,
        meanwhile: Callable[[], object] | None = None,
    ) -> Any:
        """Run the script `name` and return its answer. `actor` is the caller's name, for histories.

        Raises Unavailable if the script did not run. Raises Unanswered if it may have run, or if its change may still
        be lost.

        `after` is a blocking Redis command; the script runs when that command has returned. `meanwhile` may be called
        while the script runs, also more than once.
        """
        script = self._get_script(name)
        # Every script's keys begin with the status indexes, and its arguments with the final statuses and `actor`.
        all_keys = [*self._indexes, *keys]
        all_args = [_FINAL, actor, *args]
        with redis_errors():
            try:
                return self._send(name, script, (all_keys, all_args), after, meanwhile)
            except ResponseError as error:
                self._add_source_locations(name, error)
                raise

    def call_all(self, calls: Sequence[ScriptCall]) -> list[Any]:
        """Run scripts of this folder in one round trip, in any order. Returns the answer or error of each.

        Raises Unavailable and Unanswered if the round trip fails as a whole.
        """
        client = self._redis
        if len(calls) == 1 or not isinstance(client, ReplicatedClient):
            return [self._answer_or_error(call) for call in calls]
        commands = [self._build_command(call) for call in calls]
        with redis_errors():
            # `copies` is set if replicas must confirm each write.
            if self._direct and client.copies:
                answers = run_confirmed(client, self._indexes[0], commands)
            else:
                answers = client.execute_all(commands)
        outcomes = []
        for call, answer in zip(calls, answers, strict=True):
            if isinstance(answer, ResponseError):
                outcomes.append(self._answer_or_error(call, answer))
            else:
                outcomes.append(answer)
        return outcomes

    def _build_command(self, call: ScriptCall) -> list[Any]:
        keys = [*self._indexes, *call.keys]
        return ["EVALSHA", self._get_script(call.name).sha, len(keys), *keys, _FINAL, call.actor, *call.args]

    def _answer_or_error(self, call: ScriptCall, refusal: ResponseError | None = None) -> Any:
        """Run a script, and return its answer or its error.

        `refusal` is the error of an earlier try. The script then runs again only if Redis did not have it.
        """
        try:
            if refusal is None or isinstance(refusal, NoScriptError):
                return self.call(call.name, call.actor, call.keys, call.args)
            self._add_source_locations(call.name, refusal)
            with redis_errors():
                raise refusal
        except Unanswered:
            raise
        except (DtsError, ResponseError) as error:
            return error

    def _get_script(self, name: str) -> Any:
        script = self._registered.get(name)
        if script is None:
            script = self._redis.register_script(source(name, self._folder))
            self._registered[name] = script
        return script

    def _add_source_locations(self, name: str, error: ResponseError) -> None:
        """Change the error's message to name lines of the .lua files, and not of the linked text that Redis ran."""
        if _LINE.search(str(error)):
            error.args = (_with_source_locations(str(error), link(name, self._folder)),)

    def _send(
        self,
        name: str,
        script: Any,
        request: tuple[list[str], list[Any]],
        after: Sequence[str | float],
        meanwhile: Callable[[], object] | None,
    ) -> Any:
        all_keys, all_args = request
        # Only the plain call at the end can send `after` in the same round trip as the script.
        if after and (self._direct is None or self._direct.copies):
            self._redis.execute_command(*after)  # type: ignore[no-untyped-call]
        if self._direct is None:
            return script(keys=all_keys, args=all_args)
        # Replicas must confirm each write, and `run_script` waits for them.
        if self._direct.copies and name not in self._reading:
            return run_script(self._direct, script.sha, source(name, self._folder), all_keys, all_args)
        try:
            # This takes a quarter less processor time than calling `script`, which also loads a missing script.
            return self._direct.execute_command(
                "EVALSHA", script.sha, len(all_keys), *all_keys, *all_args, after=after, meanwhile=meanwhile
            )
        except NoScriptError:
            with suppress(NoScriptError):
                return script(keys=all_keys, args=all_args)
            # Somebody has flushed the scripts between the load and the call.
            return self._direct.execute_command("EVAL", script.script, len(all_keys), *all_keys, *all_args)
        except UnicodeEncodeError:
            # Somebody stored bytes that are not UTF-8, and hiredis takes them only as bytes.
            return script(keys=list(map(as_bytes, all_keys)), args=list(map(_text_as_bytes, all_args)))


def _text_as_bytes(value: Any) -> Any:
    if isinstance(value, str):
        return as_bytes(value)
    return value


def _with_source_locations(message: str, lines: Sequence[Line]) -> str:
    """Replace the numbers of linked lines in an error of Redis by their source files and lines."""
    locations = {str(number): line.location for number, line in enumerate(lines, 1)}
    return _LINE.sub(lambda found: locations.get(found[1]) or found[0], message)

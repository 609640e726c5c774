"""The store's operations as Lua scripts, one file each. A script's header lists its keys, arguments and answers.

A call like `stage5.on_end(...)` is for a feature of stage 5. Its function is in the folder stage5.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from importlib.resources import files
from typing import Any, NamedTuple

from redis import Redis
from redis.exceptions import NoScriptError

from common.domain.output import as_bytes
from common.domain.status import FINAL
from common.store.keys import Keys
from common.transports.redis.client import redis_errors
from common.transports.redis.replication import ReplicatedClient, run_script

READING = frozenset(
    {"leader", "summaries", "outline", "inspect", "in_projects", "members", "watch", "at_quota", "audit"}
)
"""Scripts that write nothing that a replica must have."""

SHARED = {
    "submit": ["create_task"],
    "fire": ["create_task", "create_workflow", "run_state"],
    "schedule": ["write_schedule"],
    "schedule_many": ["write_schedule"],
    "due": ["run_state"],
    "workflow": ["create_task", "create_workflow"],
    "promote": ["resolve_dependencies"],
    "purge": ["retention"],
    "retry": ["retry_room"],
}
"""The shared files that each script can use, in addition to FOR_ALL."""
STAGE_5 = tuple(
    f"stage5/{name}"
    for name in (
        "allowed",
        "approvals",
        "archive",
        "borders",
        "budget",
        "clock",
        "descendants",
        "ends",
        "groups",
        "items",
        "machines",
        "project_indexes",
        "quotas",
        "rollbacks",
        "runs",
        "schedules",
        "steps",
        "tasks",
        "trust",
        "turns",
        "wait",
        "warnings",
    )
)
FOR_ALL = ("prelude", "clock", "dependencies", *STAGE_5)
ON_DEMAND = tuple(
    f"stage5/{name}" for name in ("allowed", "approvals", "descendants", "ends", "groups", "items", "machines")
)
"""Shared files that few tasks need. Their many functions are created only in a call that uses them."""
FOR_PLUGINS = ("write_schedule", "retention", "create_task")
"""The shared files that the scripts of plug-ins can use, in addition to FOR_ALL and their own shared.lua."""
CALLED = {"exchange": ["report", "claim"], "report_and_start": ["report", "start"], "take_steps": ["cancel"]}
"""For each script that calls other whole scripts as functions, the names of those scripts."""

_FINAL = ",".join(sorted(FINAL))

_DEFINED = re.compile(r"^local (?:function )?(\w+(?:, \w+)*)", re.MULTILINE)
_BETWEEN_PARTS = re.compile(r"\n\n+(?=(?:--.*\n+)*local )")
"""A blank line before a definition that is not indented. Other blank lines are inside a definition."""
_HEADER = re.compile(r"\A(--.*\n)+")
_COMMENT_OR_STRING = re.compile(r"""--.*|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*\"""")


class _Part(NamedTuple):
    """A paragraph of a shared file."""

    text: str
    defines: frozenset[str]
    uses: frozenset[str]


@cache
def source(name: str, folder: str = __name__) -> str:
    """Return the text of one script, preceded by the parts of the prelude and other shared files that it uses.

    Redis creates all functions of a script again with each call. Leaving out the unused functions makes short scripts
    ten times as fast.
    """
    text, own = _read(name, folder), folder == __name__
    for called in CALLED.get(name, ()):
        # Leave out the header of the called script, so that the whole text has only one header.
        text = f"local function {called}(KEYS, ARGV)\n{_HEADER.sub('', _read(called))}end\n\n{text}"
    if not own and files(folder).joinpath("shared.lua").is_file():
        parts = _parts("shared", folder)
        needed = _needed(_words(text), parts)
        text = "\n\n".join([*(part.text for part in parts if part in needed), text])
    parts = [part for file in (*FOR_ALL, *(SHARED.get(name, ()) if own else FOR_PLUGINS)) for part in _parts(file)]
    return "\n\n".join([*(part.text for part in _needed(_words(text), parts)), text])


def _needed(names: frozenset[str], parts: Sequence[_Part]) -> list[_Part]:
    """Return the parts that define these names, each after the parts that it uses."""
    seen, found = set[_Part](), list[_Part]()

    def add(names: frozenset[str]) -> None:
        for part in parts:
            if part.defines & names and part not in seen:
                seen.add(part)
                add(part.uses)
                found.append(part)

    add(names)
    return found


@cache
def _parts(name: str, folder: str = __name__) -> list[_Part]:
    parts = [_part(text) for text in _BETWEEN_PARTS.split(_read(name, folder).strip())]
    if name in ON_DEMAND:
        return [_wrapped(function, _needed(part.defines, parts)) for part in parts for function in part.defines]
    return parts


def _part(text: str) -> _Part:
    defines = frozenset(word for names in _DEFINED.findall(text) for word in names.split(", "))
    return _Part(text, defines, _words(text) - defines)


def _wrapped(function: str, parts: Iterable[_Part]) -> _Part:
    """Return a part with a wrapper for `function`.

    The wrapper creates the given parts only when it is called, and then calls the real function of that name.
    """
    lines = [f"local function {function}(...)", *(part.text for part in parts), f"return {function}(...)", "end"]
    return _part("\n".join(lines))._replace(defines=frozenset({function}))


def _read(name: str, folder: str = __name__) -> str:
    # The prefix `stage5.` is only for readers, so remove it. Redis would have to fill a real table with each call.
    return re.sub(r"\bstage5\.(?=\w+\()", "", files(folder).joinpath(f"{name}.lua").read_text())


def _words(text: str) -> frozenset[str]:
    return frozenset(re.findall(r"\w+", _COMMENT_OR_STRING.sub(" ", text)))


class Scripts:
    """Calls the scripts on one Redis. Safe to share between threads; each call is one round trip.

    If the client waits for replicas, an answer means that the replicas have the change too
    (common.transports.redis.replication).
    """

    def __init__(self, redis: Redis, keys: Keys, folder: str = __name__) -> None:
        """`folder` is the package that has the scripts. The scripts of a plug-in can use the prelude, too."""
        self._redis, self._folder = redis, folder
        self._reading = READING if folder == __name__ else frozenset()
        self._direct = redis if isinstance(redis, ReplicatedClient) else None
        self._indexes = keys.indexes
        self._registered: dict[str, Any] = {}

    def call(
        self,
        name: str,
        by: str,
        keys: Sequence[str],
        args: Sequence[str | int | float | bytes],
        after: Sequence[str | float] = (),
        *,
        meanwhile: Callable[[], object] | None = None,
    ) -> Any:
        """Run the script `name` and return its answer. `by` is the caller's name, for histories.

        Raises Unavailable if the script did not run. Raises Unanswered if it may have run, or if its change may still
        be lost.

        `after` is a blocking Redis command; the script runs when that command has returned. `meanwhile` may be called
        while the script runs, also more than once.
        """
        script = self._registered.get(name)
        if script is None:
            script = self._registered[name] = self._redis.register_script(source(name, self._folder))
        all_keys, all_args = [*self._indexes, *keys], [_FINAL, by, *args]
        with redis_errors():
            if after and (self._direct is None or self._direct.copies):
                self._redis.execute_command(*after)  # type: ignore[no-untyped-call]
            if self._direct is None:
                return script(keys=all_keys, args=all_args)
            if self._direct.copies and name not in self._reading:
                return run_script(self._direct, script.sha, source(name, self._folder), all_keys, all_args)
            try:
                # This takes a quarter less processor time than calling `script`, which also loads a missing script.
                return self._direct.execute_command(
                    "EVALSHA", script.sha, len(all_keys), *all_keys, *all_args, after=after, meanwhile=meanwhile
                )
            except NoScriptError:
                return script(keys=all_keys, args=all_args)
            except UnicodeEncodeError:
                # Somebody stored bytes that are not UTF-8, and hiredis takes them only as bytes.
                return script(
                    keys=[as_bytes(key) for key in all_keys],
                    args=[as_bytes(value) if isinstance(value, str) else value for value in all_args],
                )

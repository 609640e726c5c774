"""Runs the scripts of many callers in one round trip, so that they share a sync and a wait for replicas.

An operation is written for one caller, as a generator: `reply = yield ScriptCall(…)`. Each script is atomic, as usual,
but the scripts of one round trip are not atomic together.
"""

from collections import defaultdict
from collections.abc import Generator, Sequence
from typing import Any, TypeVar

from common.domain.errors import Unanswered
from common.store.scripts import ScriptCall, Scripts

T = TypeVar("T")
Pipelined = Generator[ScriptCall, Any, T]
"""An operation that yields the scripts to call. It gets their replies, and ends at the first error."""


def run_together[T](operations: Sequence[Pipelined[T]]) -> list[T | Exception]:
    """Return the result or the error of each operation.

    If an operation raises Unanswered, this raises it at once, because each other operation could also run into its
    timeout.
    """
    results: dict[int, T | Exception] = {}
    # The next value to send to each unfinished operation. The first is None, which starts a generator.
    replies: dict[int, Any] = dict.fromkeys(range(len(operations)))
    while replies:
        calls: dict[int, ScriptCall] = {}
        for number, reply in replies.items():
            if isinstance(reply, Exception):
                results[number] = reply
                continue
            try:
                calls[number] = operations[number].send(reply)
            except StopIteration as stop:
                results[number] = stop.value
            except Unanswered:
                raise
            except Exception as error:  # noqa: BLE001  # the caller gets it
                results[number] = error
        replies = _call_all(calls)
    return [results[number] for number in range(len(operations))]


def run_alone[T](operation: Pipelined[T]) -> T:
    """Return the result of one operation, or raise its error."""
    try:
        call = next(operation)
        while True:
            reply = call.scripts.call(call.name, call.actor, call.keys, call.args)
            call = operation.send(reply)
    except StopIteration as stop:
        result: T = stop.value
        return result


def _call_all(calls: dict[int, ScriptCall]) -> dict[int, Any]:
    """Run the calls in one round trip for each folder of scripts. Calls and replies are keyed by operation number."""
    by_folder: defaultdict[Scripts, dict[int, ScriptCall]] = defaultdict(dict)
    for number, call in calls.items():
        by_folder[call.scripts][number] = call
    replies: dict[int, Any] = {}
    for scripts, batch in by_folder.items():
        batch_replies = scripts.call_all(list(batch.values()))
        replies.update(zip(batch, batch_replies, strict=True))
    return replies

"""Reads a client's log: one JSON object per line for each call, with its outcome: ok, fail or unknown.

    {"op": "submit", "requestId": "r-1", "outcome": "ok", "answer": "OK", "taskId": "…", "at": 1732800000.1, "until": …}

`fail` means that the request had no effect, `unknown` that it may have had one. Then the client repeats it with the
same requestId.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from common.domain.errors import BadMessage
from common.text.decoding import as_utf8
from dts_tools.doctor.history.records import ClientCall

OUTCOMES = ("ok", "fail", "unknown")


class ClientLog:
    """The calls by task id and requestId."""

    def __init__(self, calls: Iterable[ClientCall]) -> None:
        self.calls = list(calls)
        self._by_task: dict[str, list[ClientCall]] = defaultdict(list)
        self._by_request: dict[str, list[ClientCall]] = defaultdict(list)
        for call in self.calls:
            self._by_task[call.task_id].append(call)
            self._by_request[call.request_id].append(call)

    @classmethod
    def read(cls, path: Path) -> ClientLog:
        """Read a log. Raises OSError, and BadMessage with the number of the invalid line."""
        with path.open("rb") as file:
            lines = (line.decode(errors="replace") for line in as_utf8(file))
            return cls(_call(path, number, text) for number, text in enumerate(lines, 1) if text.strip())

    def of(self, task_id: str, request_id: str = "") -> list[ClientCall]:
        """Return the calls about a task, in the order of their answers."""
        by_task, by_request = self._by_task.get(task_id, []), self._by_request.get(request_id, [])
        found = [*by_task, *(call for call in by_request if request_id and call.task_id != task_id)]
        return sorted(found, key=lambda call: call.until)

    @property
    def stored(self) -> Sequence[str]:
        """The ids of all tasks whose submission was confirmed."""
        found = {call.task_id for call in self.calls if (call.op, call.outcome) == ("submit", "ok")}
        return sorted(found)


def record(call: ClientCall) -> str:
    """Return the line for a call."""
    payload = {
        "op": call.op,
        "requestId": call.request_id,
        "outcome": call.outcome,
        "answer": call.answer,
        "taskId": call.task_id,
        "at": round(call.at, 4),
        "until": round(call.until, 4),
    }
    return json.dumps({name: value for name, value in payload.items() if value})


def _call(path: Path, number: int, text: str) -> ClientCall:
    try:
        payload: dict[str, Any] = json.loads(text)
        if payload["outcome"] not in OUTCOMES:
            raise ValueError(f"its outcome is {payload['outcome']!r}, not one of {', '.join(OUTCOMES)}")
        task_id, request_id, answer = (str(payload.get(name) or "") for name in ("taskId", "requestId", "answer"))
        at, until = (float(payload.get(name) or 0) for name in ("at", "until"))
        return ClientCall(str(payload["op"]), payload["outcome"], task_id, request_id, answer, at, until)
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise BadMessage(f"{path}, line {number} is not a client's call: {error}") from None

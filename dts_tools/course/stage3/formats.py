"""The formats of the messages that students send. They explain why dts can't read a message."""

import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from common.domain.errors import BadMessage
from common.domain.messages import Heartbeat, StatusUpdate, decode_control_message
from dts_tools.course.expectations import Cause
from dts_tools.course.spelling import misspelt_field

if TYPE_CHECKING:
    from dts_tools.course.bus import ReceivedMessage


@dataclass(frozen=True, slots=True)
class MessageFormat:
    """The messages of one topic. `fields` are those that the text of the step shows."""

    topic: str
    decode: Callable[[bytes], object]
    fields: Mapping[str, object]

    def mistake_in(self, messages: Sequence[ReceivedMessage]) -> Cause | None:
        """Return what is wrong with the first invalid message, or None if all are valid."""
        for message in messages:
            try:
                self.decode(message.body)
            except BadMessage as error:
                return self._misspelt(message.body) or Cause("invalid", {"where": self.topic, "why": str(error)})
        return None

    def _misspelt(self, body: bytes) -> Cause | None:
        with suppress(ValueError, RecursionError):
            return misspelt_field(json.loads(body), self.fields, self.topic)
        return None


def _fields(names: str, **nested: object) -> Mapping[str, object]:
    return {**dict.fromkeys(names.split()), **nested}


_ATTEMPTS = [_fields("taskId attempt")]
_UPDATE = _fields(
    "began offset log",
    of=_fields("task_id attempt agent boot"),
    result=_fields("status reason exit_code error output output_bytes"),
)
_HEARTBEAT = "schema agent boot number told running free cpu own memory idle draining"
ORDER = MessageFormat(
    "task-dispatch-topic.<id>", decode_control_message, _fields("schema kind agent boot", tasks=_ATTEMPTS)
)
REPORT = MessageFormat(
    "task-status-update-topic", StatusUpdate.decode, _fields("schema agent boot number", updates=[_UPDATE])
)
HEARTBEAT = MessageFormat(
    "agent-heartbeat-topic", Heartbeat.decode, _fields(_HEARTBEAT, waiting=_ATTEMPTS, held=_ATTEMPTS)
)

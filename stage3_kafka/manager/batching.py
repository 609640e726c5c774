"""How many messages a task-manager takes at once, and when it acknowledges them."""

from common.clock import Clock
from common.process.failpoints import failpoint
from common.process.service import INTERRUPTIBLE_WAIT

MAX_MESSAGES_PER_RECEIVE = 200
"""Each message can be about many tasks."""
MAX_LOG_MESSAGES_PER_RECEIVE = MAX_MESSAGES_PER_RECEIVE // 10
"""Messages with output can be large, so fewer are taken at once."""
RECEIVE_TIMEOUT = 0.3
"""How long one step waits for messages, in seconds, if the wait can't be interrupted or an acknowledgement is owed."""
ACK_INTERVAL = 0.2
"""Seconds between two acknowledgements. An acknowledgement costs as much as a message."""


class AckTimer:
    """Lets many batches share one acknowledgement. Set `has_unacked_messages` when messages were stored."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._next_ack_at = 0.0
        self.has_unacked_messages = False

    def receive_timeout(self, *, interruptible: bool) -> float:
        """Return how many seconds to wait for messages."""
        # A long wait saves CPU, but must delay neither a shutdown nor an acknowledgement.
        if interruptible and not self.has_unacked_messages:
            return INTERRUPTIBLE_WAIT
        return RECEIVE_TIMEOUT

    def is_due(self) -> bool:
        """Return whether it is time to acknowledge, although more messages may wait."""
        return self._clock.monotonic() >= self._next_ack_at

    def restart(self) -> None:
        """Record that all messages are acknowledged, and schedule the next acknowledgement."""
        if self.has_unacked_messages:
            self.has_unacked_messages = False
            failpoint("updates-acknowledged")  # tests can crash the process here
        self._next_ack_at = self._clock.monotonic() + ACK_INTERVAL

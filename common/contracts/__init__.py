"""The interfaces of dts. Begin with queue.py and registry.py; those that single roles need are in roles/.

All implementations of an interface pass the same tests (dts_tools/testing/contracts/). All calls are synchronous, and
every wait has a time limit. The docstrings here are not repeated in the implementations.
"""

from common.contracts.queue import Message, Queue
from common.contracts.registry import Closeable, MemberInfo, Registration, Registry
from common.contracts.roles.agent import Inbox, Report
from common.contracts.roles.bus import (
    Bus,
    ControlMessageSender,
    Dispatches,
    HeartbeatSubscription,
    QueueStats,
    QueueSubscription,
)
from common.contracts.roles.executor import Cancellation, Executor, Output
from common.contracts.roles.strategy import Candidate, Candidates, Strategy

__all__ = [
    "Bus",
    "Cancellation",
    "Candidate",
    "Candidates",
    "Closeable",
    "ControlMessageSender",
    "Dispatches",
    "Executor",
    "HeartbeatSubscription",
    "Inbox",
    "MemberInfo",
    "Message",
    "Output",
    "Queue",
    "QueueStats",
    "QueueSubscription",
    "Registration",
    "Registry",
    "Report",
    "Strategy",
]

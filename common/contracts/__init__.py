"""The interfaces of dts. Begin with queue.py and registry.py; those that single roles need are in roles/.

All implementations of an interface pass the same tests (dts_tools/testing/contracts/). All calls are synchronous, and
every wait has a time limit. The docstrings here are not repeated in the implementations.
"""

from common.contracts.queue import Message, Queue
from common.contracts.registry import Closing, Info, Registration, Registry
from common.contracts.roles.agent import Inbox, Report
from common.contracts.roles.bus import Beats, Bus, Dispatches, Inlet, Orders, Traffic
from common.contracts.roles.executor import Cancellation, Executor, Output
from common.contracts.roles.strategy import Candidate, Candidates, Strategy

__all__ = [
    "Beats",
    "Bus",
    "Cancellation",
    "Candidate",
    "Candidates",
    "Closing",
    "Dispatches",
    "Executor",
    "Inbox",
    "Info",
    "Inlet",
    "Message",
    "Orders",
    "Output",
    "Queue",
    "Registration",
    "Registry",
    "Report",
    "Strategy",
    "Traffic",
]

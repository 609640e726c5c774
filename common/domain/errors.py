"""Every error that dts raises on purpose.

    DtsError
    ├── Rejected              the request had no effect; repeating it unchanged won't help
    │   ├── InvalidTask       the submitted task has missing or invalid fields
    │   ├── InvalidSchedule   the schedule has missing or invalid fields
    │   ├── InvalidWorkflow   the workflow has missing or invalid fields, or its tasks wait for each other
    │   ├── InvalidJob        the job has missing or invalid fields
    │   ├── InvalidProject    the id or the settings of a project are invalid
    │   ├── InvalidCalendar   the calendar has missing or invalid fields
    │   ├── BadText           a text is not encoded as UTF-8
    │   ├── BadMessage        a message from a queue can't be read
    │   ├── UnsafeServer       a server's configuration could lose data
    │   ├── DuplicateAgent    another live process uses this agent id
    │   ├── Outdated          this process lacks a feature that the system uses
    │   ├── NotAllowed        the caller is unknown or lacks the permission
    │   │   └── NeedsAdmin    only an admin may change this object
    │   ├── NeedsProject      the request names no project, or an unknown one
    │   ├── AlreadyDone       another run has done this work of a job with `once`, or may have
    │   ├── QueueFull         too many tasks wait already
    │   └── BadSetting        a setting is invalid
    ├── TaskFailed            the task has ended without success (raised by clients that ask for its value)
    ├── CorruptTask           the stored data of a task is invalid; another program changed it
    └── Unavailable           a server can't be reached; the request had no effect
        ├── Unready           the server was reached but can't serve requests now; the request had no effect
        │   └── UnknownMethod it lacks an operation or an argument, because it has another release or other plug-ins
        └── Unanswered        the request was sent but not answered; it may have had an effect

A failed task is not an error but a result, and a refused change of a task is an `Answer`.
"""

from typing import Self

from common.text.errors import BadText
from common.text.phrases import phrase
from dts_client.errors import (
    BadSetting,
    CorruptTask,
    DtsError,
    InvalidTask,
    NotAllowed,
    Rejected,
    TaskFailed,
    Unanswered,
    Unavailable,
    Unready,
)

__all__ = [
    "AlreadyDone",
    "BadMessage",
    "BadSetting",
    "BadText",
    "CorruptTask",
    "DtsError",
    "DuplicateAgent",
    "InvalidCalendar",
    "InvalidJob",
    "InvalidProject",
    "InvalidSchedule",
    "InvalidTask",
    "InvalidWorkflow",
    "NeedsAdmin",
    "NeedsProject",
    "NotAllowed",
    "Outdated",
    "QueueFull",
    "Rejected",
    "TaskFailed",
    "Unanswered",
    "Unavailable",
    "UnknownMethod",
    "Unready",
    "UnsafeServer",
]

STORE_ERROR = "store-error"
"""The id of a message that says why Redis has failed (common.text.phrases). RPC passes it on."""


class InvalidSchedule(Rejected):
    """A schedule has missing or invalid fields. The message names each one and says what to write instead."""


class InvalidWorkflow(Rejected):
    """A workflow has missing or invalid fields. The message names each one and says what to write instead."""


class InvalidJob(Rejected):
    """A job has missing or invalid fields. The message names each one and says what to write instead."""


class InvalidProject(Rejected):
    """The id or the settings of a project are invalid."""


class InvalidCalendar(Rejected):
    """A calendar has missing or invalid fields. The message names each one and says what to write instead."""


class NeedsAdmin(NotAllowed):
    """The caller may change such objects, but this one needs the role admin."""


class NeedsProject(Rejected):
    """The request must say which project it means, or has named one that does not exist."""


class AlreadyDone(Rejected):
    """A job with `once` was not started, because another run has done its work, is doing it, or may have done it."""


class QueueFull(Rejected):
    """Too many tasks wait already. The same request may succeed later."""


class BadMessage(Rejected):
    """A message can't be read. It goes to the dead-letter list, with this error's text as the reason."""


class UnsafeServer(Rejected):
    """A server's configuration could lose tasks, for example because it evicts keys."""


class Outdated(Rejected):
    """A process lacks a feature that the system uses, or can't read the format of its store."""


class UnknownMethod(Unready):
    """The process that was called by RPC lacks the operation, or a part of it. Nothing was done.

    It is not a Rejected, because the same request succeeds once the upgrade is finished. So the API and the console
    answer 503, and no handler can mistake it for a refusal of the request.
    """

    @classmethod
    def lacking(cls, what: str) -> Self:
        """Return the error for a missing thing, like "pauseJobs" or "pauseJobs(reason)"."""
        english = (
            "a task-manager does not support {}. Finish the upgrade, so that all servers run the same release of dts "
            "with the same plug-ins"
        )
        return cls(phrase("unknown-method", english, what))


class DuplicateAgent(Rejected):
    """Another live process holds the lease for this agent id."""

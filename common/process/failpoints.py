"""Crash points, at which a test lets a process die, freeze, or lose the answer to a request.

    DTS_FAILPOINT=task-started:kill:/some/file

The first process that reaches the point writes its pid to the file, which must not exist yet, and kills itself. The
other actions are `freeze` and `lose`. If the variable is not set when this module is imported, `failpoint` does
nothing, in about 30 ns. Only tests use it.

With DTS_FAILPOINT=@/another/file, the point is read from that file each time, so that a test can change it.
"""

import os
import signal
from collections.abc import Callable

from common.domain.errors import Unanswered

VARIABLE = "DTS_FAILPOINT"
POINTS = {
    "push-received": "intake has taken messages from queue:tasks",
    "push-stored": "intake has stored their tasks",
    "call-carried-out": "a task-manager has done what an RPC call asked for, and has not answered",
    "agent-chosen": "the leader has chosen agents for tasks",
    "assignment-stored": "the leader has stored its choice",
    "assignment-sent": "the leader has sent the tasks to their agents",
    "assignment-logged": "the leader has logged that, and not yet stored that it sent them",
    "work-received": "an agent has received orders, from stage 2 on",
    "start-granted": "an agent has got permission to start tasks",
    "task-accepted": "the agent holds these tasks",
    "task-started": "a thread of the agent has begun with a task; its command does not run yet",
    "output-read": "the agent has read output of running tasks, and not sent it",
    "task-ended": "the agent has the result of a task, only in memory",
    "end-spooled": "the agent has the result on disk",
    "end-reported": "the result is in the store or, from stage 3 on, on the message bus",
    "exchange-answered": "one request of a joined agent has stored results and got grants; the agent has noted neither",
    "updates-received": "a task-manager has received reports of agents",
    "updates-stored": "a task-manager has stored them",
    "updates-acknowledged": "a task-manager has acknowledged them",
    "run-marked-late": "a task-manager has marked a run as late, and its notification is not created yet",
    "problem-messages-planned": "a task-manager has decided on messages about problems, and stored nothing",
    "problem-messages-stored": "these messages are stored with the list of problems, and not sent",
    "notification-sent": "a receiver has answered a notification, and that is not stored",
    "step-decided": "a task-manager has decided on a step of a workflow, and has not stored that yet",
    "apply-step-done": "a task-manager has made one of the changes of `dts apply`",
    "child-run-created": "a task-manager has created the child run of a step, and not looked at the step again",
    "follower-started": "a task-manager has created the run of a job with `after`",
    "hook-claimed": "a task-manager has reserved the id of the run for a webhook's delivery",
    "hook-run-created": "that run is stored, and the reservation does not say so",
    "items-admitted": "a task-manager has built the next items of a step with forEach, and stored nothing",
    "items-created": "these items are stored, and more may follow",
    "items-collected": "a task-manager has read how all items of a step ended, and has not ended the step",
    "artifact-piece-written": "a piece of a task's files is in the object store, and Redis does not know it",
    "bundle-written": "an uploaded bundle is in the object store, and Redis does not know it",
    "migration-done": "a migration has converted the store, and the format's number does not say so",
    "migration-recorded": "the store has the number of that format",
    "archive-read": "a task-manager has read ended tasks from Redis to archive them",
    "archive-output-written": "their output is in the object store",
    "archive-rows-written": "their rows are in the database",
    "archive-marked": "Redis knows that they are archived",
    "archive-output-dropped": "the output of archived tasks has left Redis",
    "archive-evicted": "archived tasks have been replaced by stubs",
    "archive-restored": "archived tasks are back in Redis for a retry, and not yet retried",
    "archive-audit-written": "entries of the audit log are in the database, and Redis does not know it",
    "archive-delete-noted": "Redis no longer counts expired tasks of the archive, which are not yet deleted",
    "archive-rows-deleted": "expired tasks are deleted from the archive, and Redis does not know it",
}
"""Name of each point -> what has just happened there."""


def _disabled_failpoint(name: str) -> None:
    """Do nothing, because no test has asked for a crash."""


def _failpoint_from_text(value: str) -> Callable[[str], None]:
    """Return the function for POINT:ACTION:FILE. Raises KeyError if there is no such point or action."""
    point, action, file = value.split(":", 2)
    POINTS[point]
    act: Callable[[], None] = {
        "kill": lambda: os.kill(os.getpid(), signal.SIGKILL),
        # Sent to this thread, so that it stops here. A signal to the process would let it run on for a moment.
        "freeze": lambda: signal.raise_signal(signal.SIGSTOP),
        "lose": _lose_reply,
    }[action]

    def failpoint(name: str) -> None:
        if name != point:
            return
        try:
            # Only once, because a restarted process has the same environment.
            with open(file, "x") as reached:  # noqa: PTH123
                reached.write(str(os.getpid()))
        except FileExistsError:
            return
        act()

    return failpoint


def _failpoint_from_file(path: str) -> Callable[[str], None]:
    """Return the function for the point that is in the file `path` when it is called."""

    def failpoint(name: str) -> None:
        try:
            with open(path) as file:  # noqa: PTH123
                value = file.read()
        except FileNotFoundError:
            return
        _failpoint_from_text(value)(name)

    return failpoint


def _create_failpoint(value: str) -> Callable[[str], None]:
    if not value:
        return _disabled_failpoint
    if value.startswith("@"):
        return _failpoint_from_file(value[1:])
    return _failpoint_from_text(value)


def _lose_reply() -> None:
    raise Unanswered("the answer was lost at a crash point")


failpoint = _create_failpoint(os.environ.get(VARIABLE, ""))
"""Call it at a crash point, with its name."""

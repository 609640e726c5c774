"""What commands on schedules and jobs show of the problems that stage 5 has found."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Literal

from common.domain.errors import DtsError, Unavailable
from dts_client.problems import PATH, why_stuck
from dts_tools.cli.connection import TaskConnection
from dts_tools.output.console import print_note

_NOBODY = "warning: if an agent is lost or a job stops running, nobody is notified, except by a job's own `notify`. "
NO_RECEIVER = _NOBODY + (
    "Save your chat on the console's page Notifications, or set DTS_NOTIFY_URL: `dts docs notifications`."
)


def with_stuck(
    connection: TaskConnection, what: Literal["jobs", "schedules"], documents: Sequence[Mapping[str, Any]]
) -> list[dict[str, Any]]:
    """Return these jobs or schedules. One whose run can't go on gets the field `stuck`, with the reason."""
    key = "jobId" if what == "jobs" else "scheduleId"
    wanted = {item[key] for item in documents if what == "schedules" or _may_be_stuck(item)}
    found = why_stuck(_read(connection).get("problems", ()), what) if wanted else {}
    fields = {name: {"stuck": found[name]} for name in wanted & found.keys()}
    return [{**item, **fields.get(item[key], {})} for item in documents]


def note_stuck(documents: Iterable[Mapping[str, Any]]) -> None:
    """Print the reasons from `with_stuck` on stderr, each once."""
    for reason in dict.fromkeys(item["stuck"] for item in documents if "stuck" in item):
        print_note(f"stuck: {reason} `dts status` shows what to do.")


def warn_without_receiver(connection: TaskConnection) -> None:
    """Print a warning on stderr if the server is known to send its problems to nobody."""
    note_no_receiver(_read(connection))


def note_no_receiver(found: Mapping[str, Any]) -> None:
    """Like `warn_without_receiver`, for a list of problems that was read already."""
    if not found.get("checkedAt") or found["hasReceiver"]:
        return
    advice = "As an admin, run `dts project set {} --notify URL`, then `dts notify test`."
    for note in [_NOBODY + advice.format(name) for name in found.get("withoutReceiver", ())] or [NO_RECEIVER]:
        print_note(note)


def _may_be_stuck(job: Mapping[str, Any]) -> bool:
    # A runner's jobs have no author. It may not read the problems, and each try would be in the audit log.
    return job.get("updatedBy") != "" and any(not run.get("finishedAt") for run in job["runs"][:1])


def _read(connection: TaskConnection) -> Mapping[str, Any]:
    try:
        if connection.api:
            return connection.api.ask("GET", PATH)
        # Without a server, that route would wait some seconds for the next scan.
        stored = getattr(connection.tasks, "stored_problems", None)
        return dict(stored().document()) if stored else {}
    except Unavailable as error:
        print_note(f"warning: the problems can't be read, so stuck runs are not shown: {error}")
    except DtsError:
        # Stages 1 to 4 have no problems.
        pass
    return {}

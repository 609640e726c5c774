"""Converts a task's progress to and from the store (scripts/lib/progress.lua)."""

import json
import re
from collections.abc import Mapping

from common.domain.progress import ProgressUpdate
from common.domain.task import TaskSpec
from common.text.formatting import json_object
from dts_client.checkpoints import DROPPED, FLAWS, VARIABLE, TaskProgress

PROGRESS_FIELDS = ("progress", "progressInfo")
_READS_VARIABLE = re.compile(r"""\$TASK_PROGRESS\b|\$\{TASK_PROGRESS\}|environ\[\\?["']TASK_PROGRESS\b""")


def relies_on_progress(spec: TaskSpec) -> bool:
    """Return whether the command reads $TASK_PROGRESS, and so would go wrong on an agent that does not set it."""
    content = str(spec.content)
    # The quick search for the name comes first, so that most commands don't need the regular expression.
    return VARIABLE in content and VARIABLE not in spec.env and bool(_READS_VARIABLE.search(content))


def encode_progress_argument(update: ProgressUpdate | None) -> str:
    """Convert a task's progress update to the JSON argument of a Redis script; '' for None.

    `update.flaw` says why the agent rejected a progress value, for example because it was too long. The JSON then has a
    warning for the user.
    """
    if update is None:
        return ""
    # The sequence number lets the store ignore an update that arrives late.
    fields = {"number": update.number, "text": update.text, "left": update.seconds_left or 0}
    if update.has_artifacts is not None:
        fields["hasArtifacts"] = update.has_artifacts
    if update.started_over:
        fields["startedOver"] = True
    if flaw_message := FLAWS.get(update.flaw):
        # Warnings are stored as JSON lines.
        fields["warning"] = json.dumps({"kind": DROPPED, "flaw": update.flaw, "message": flaw_message}) + "\n"
    return json.dumps(fields, ensure_ascii=False)


def decode_stored_progress(fields: Mapping[str, str]) -> TaskProgress | None:
    """Return the progress in a task's hash."""
    text = fields.get("progress")
    if not text:
        return None
    info = json_object(fields.get("progressInfo") or "{}")
    attempt = info.get("attempt", 0)
    is_running = fields["status"] == "RUNNING" and fields["attempt"] == str(attempt)
    seconds_left = info.get("secondsLeft") if is_running else None
    return TaskProgress(text, attempt, info.get("at", ""), seconds_left)

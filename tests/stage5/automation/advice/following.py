"""Reads a definition as `dts apply` does, and describes what it would do."""

import os
import subprocess
from collections.abc import Callable
from datetime import datetime
from functools import reduce
from tempfile import TemporaryDirectory
from typing import Any

from common.domain.errors import Rejected
from common.features.schedules.schedule import Schedule
from common.features.schedules.timing import parse_time, upcoming
from common.text.yaml_files import parse_typed_documents
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job

Effect = Callable[[Any], None]
"""Asserts what a job or schedule does."""
FRIDAY = "2027-01-01T17:58:59Z"


def read(text: str) -> Job | Schedule:
    """Return the definition. It is a schedule if it begins with `cron` or `every`."""
    (document,) = parse_typed_documents(text, "job.yaml", Rejected)
    return (Schedule if text.startswith(("cron", "every")) else Job).of(document)


def messages_for(text: str) -> list[str]:
    """Return the error or the warnings."""
    try:
        return [mistake.why for mistake in mistakes_in(read(text))]
    except Rejected as error:
        return [str(error)]


def has(path: str, expected: object) -> Effect:
    """The stored definition has this value."""

    def check(definition: Any) -> None:
        stored = definition.model_dump(mode="json", by_alias=True)
        assert reduce(dict.__getitem__, path.split("."), stored) == expected, stored

    return check


def starts(*expected: str) -> Effect:
    """After FRIDAY, its first tasks start at these local times, like `01-04 09:00:30`."""

    def check(definition: Any) -> None:
        timing = getattr(definition, "schedule", definition).timing
        tasks = definition.workflow.tasks.values() if definition.workflow else [definition.task]
        times = sorted(at + task.delay for at in upcoming(timing, parse_time(FRIDAY), len(expected)) for task in tasks)
        shown = [f"{datetime.fromtimestamp(at, timing.zone.info):%m-%d %H:%M:%S}".removesuffix(":00") for at in times]
        assert tuple(shown[: len(expected)]) == expected, shown

    return check


def prints(expected: str, **variables: str) -> Effect:
    """With these variables, the job's command prints this and no error."""

    def check(job: Any) -> None:
        content = job.task.content
        command = ["sh", "-c", content, "sh"] if isinstance(content, str) else content
        env = {"PATH": os.defpath, **job.task.env, **variables}
        with TemporaryDirectory() as folder:
            done = subprocess.run(
                [*command, *job.task.args], env=env, cwd=folder, capture_output=True, text=True, check=True
            )
        assert (done.stdout.strip(), done.stderr) == (expected, ""), done

    return check

"""The options in Python. tests/client/test_every_option.py checks that each one reaches the server as its field."""

import json
import warnings
from collections.abc import Callable
from unittest.mock import patch

from common.features.admission.mistake import Mistake
from dts_client import submittable
from dts_client.fields import workflow_document
from dts_client.options import Options, StepOptions
from tests.stage5.automation.field_rows.table import Counts, Fields, Refused, Table, Warned

MAPPINGS = ("env", "secrets", "secret_files", "labels", "limits", "rates", "tags")
EARLIER: Fields = {name: {"A": "1"} for name in MAPPINGS}
SENT = (
    "name", "timeout", "retries", "retry_delay", "max_retry_delay", "backoff", "on_agent_lost", "max_lost", "priority",
    "delay", "start_at", "start_by", "start_within", "late_after", "strategy", "notify", "files", "dependencies", "cwd",
    "user", "sandbox", "reuse", "submits", "memory", "processes", "output_limit", "output_encoding", "returns",
)  # fmt: skip
task = submittable(**EARLIER)


def warnings_of(use: Callable[[Fields], object]) -> Callable[[Fields], list[Mistake]]:
    def check(options: Fields) -> list[Mistake]:
        with (
            patch("dts_client.mistakes._warned", set()),
            warnings.catch_warnings(record=True, action="always") as caught,
        ):
            use(options)
        assert all(warning.filename == __file__ for warning in caught)
        return [Mistake((), "", str(warning.message)) for warning in caught]

    return check


def of_decorator(options: Fields) -> None:
    task(**options)(json.loads).step("1")


def of_follower(options: Fields) -> None:
    first = task(json.loads).step("1")
    task(json.dumps).step(1).after(first).options(**options)
    workflow_document({"tasks": first})


def sent(*names: str) -> list[Counts]:
    return [Counts(name, "is sent as written; the table of its field has the rest") for name in names]


SHARED: list[Warned | Counts] = [
    *sent(*SENT),
    *(Warned(name, {name: {"B": "2"}}, "does not get A", {name: {"A": "3", "B": "2"}}) for name in MAPPINGS),
    Warned("type", {"type": "SHELL"}, "leave the type out", {"type": "CALL"}),
    Refused("retry_on", {"retry_on": [OSError]}, "without retries", {"retry_on": [OSError], "retries": 1}),
]
OF_FUNCTIONS: list[Warned | Counts] = [
    *SHARED,
    *sent("when", "needs", "project"),
    *(Warned(name, {name: "a"}, "only the first one runs", {}) for name in ("task_id", "request_id")),
]
OF_STEPS: list[Warned | Counts] = [
    *SHARED,
    *sent("allow_failure"),
    *(Warned("when", {"when": when}, "json:dumps will not run", {}) for when in ("failure", "always")),
    *(Refused(name, {name: 2}, "Set them on .map", {}) for name in ("at_once", "stop_after")),
]
TABLES = [
    Table("submittable", {"type", *Options.__optional_keys__}, warnings_of(of_decorator), OF_FUNCTIONS),
    Table("Step.options", {"type", *StepOptions.__optional_keys__}, warnings_of(of_follower), OF_STEPS),
]

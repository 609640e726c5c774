"""The options in Python. tests/client/test_every_option.py checks that each one reaches the server as its field."""

import json
from collections.abc import Callable, Mapping
from typing import get_args, get_origin, get_type_hints

from common.features.admission.mistake import Mistake
from dts_client import submittable
from dts_client.fields import workflow_document
from dts_client.options import Options, StepOptions
from tests.stage5.automation.field_rows.table import Counts, Fields, Refused, Table, Warned

MAPPINGS = ("env", "secrets", "secret_files", "labels", "limits", "rates", "tags")
"""A new option that is a mapping goes here, and into _MAPPINGS in dts_client/options.py."""
EARLIER: Fields = {name: {"A": "1"} for name in MAPPINGS}
task = submittable(**EARLIER)


def of_decorator(options: Fields) -> list[Mistake]:
    task(**options)(json.loads).step("1")
    return []


def of_follower(options: Fields) -> list[Mistake]:
    first = task(json.loads).step("1")
    _follower = task(json.dumps).step(1).after(first).options(**options)
    workflow_document({"tasks": first})
    return []


def table_of(name: str, options: type, use: Callable[[Fields], list[Mistake]], rows: list[Warned | Counts]) -> Table:
    """Return the table of some options. Only a mapping must have a row, because it replaces earlier entries."""
    types = get_type_hints(options)
    plain = [option for option, kind in types.items() if get_origin(get_args(kind)[0]) is not Mapping]
    sent = [Counts(option, "is sent as written; the table of its field has the rest") for option in plain]
    return Table(name, {"type", *types}, use, [*rows, *sent])


SHARED: list[Warned | Counts] = [
    *(Refused(name, {name: {"B": "2"}}, "would not get A", {name: {"A": "3", "B": "2"}}) for name in MAPPINGS),
    Refused("type", {"type": "SHELL"}, "leave the type out", {"type": "CALL"}),
    Refused("retry_on", {"retry_on": [OSError]}, "without retries", {"retry_on": [OSError], "retries": 1}),
]
OF_FUNCTIONS: list[Warned | Counts] = [
    *SHARED,
    *(Refused(name, {name: "a"}, "only the first one would run", {}) for name in ("task_id", "request_id")),
]
OF_STEPS: list[Warned | Counts] = [
    *SHARED,
    *(Refused("when", {"when": when}, "json:dumps would not run", {}) for when in ("failure", "always")),
    *(Refused(name, {name: 2}, "Set them on .map", {}) for name in ("at_once", "stop_after")),
]
TABLES = [
    table_of("submittable", Options, of_decorator, OF_FUNCTIONS),
    table_of("Step.options", StepOptions, of_follower, OF_STEPS),
]

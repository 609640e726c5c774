"""Reads the values that tasks have returned, and passes values to a task as its parameters."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.result import LARGEST_RETURN
from common.domain.task_limits import CALL
from common.features.stage5.fields import PARAM_FILES
from common.features.stage5.flows.references import BadValue
from common.features.stage5.jobs.parameter_names import variable_of
from common.features.upgrades.versions import ENCODED, HTTP
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from common.text.phrases import phrase
from dts_client.param_texts import as_text
from dts_client.step_marks import encoded_with
from stage5_ops.automation.jobs.flows.store import returned_size, returned_texts

LARGEST_VARIABLE, ALL_VARIABLES = 65_536, 524_288
"""In bytes. Linux starts no program with a variable of 128 KiB, or usually with 2 MiB in all of them."""
ALL_PARAMS = 2 * LARGEST_RETURN
_ADVICE = phrase("large-advice", "Return less, and pass large data as files in $TASK_ARTIFACTS")


def read_values(store: TaskStore, task_ids: Sequence[str]) -> list[Any]:
    """Return the value of each task in Redis; None for one without a value. The caller checks the rule of trust.

    Raises Unavailable, and BadValue if they are too large together.
    """
    check_size(returned_size(store, task_ids))
    return [json.loads(text) if text else None for text in returned_texts(store, task_ids)]


def check_size(size: int) -> None:
    """Raise BadValue if values with so many bytes are too large for one list."""
    if size > LARGEST_RETURN:
        english = "the values are {:,} bytes together; at most {:,} are allowed. {}"
        raise BadValue(phrase("large-values", english, size, LARGEST_RETURN, _ADVICE))


def delivery_fields(fields: Mapping[str, str], values: Mapping[str, Any]) -> dict[str, str]:
    """Return the fields to set in a task's hash, so that the task gets these parameters. Raises BadValue.

    `fields` has the task's `type`, `http`, `env`, `kwargs` and `encoded`. Values with the same names are replaced.
    """
    if not values:
        return {}
    if (size := len(compact_json(values).encode()) + int(fields.get("sharedBytes", 0))) > ALL_PARAMS:
        english = "its parameters are {:,} bytes together; at most {:,} are allowed. {}"
        raise BadValue(phrase("large-params", english, size, ALL_PARAMS, _ADVICE))
    kwargs = json.loads(fields.get("kwargs") or "{}") | dict(values)
    if fields["type"] == CALL:
        before = json.loads(fields.get(ENCODED) or "[]")
        encoded = encoded_with(before, values)
        return {"kwargs": compact_json(kwargs)} | ({ENCODED: compact_json(encoded)} if encoded or before else {})
    return _for_command(fields, values, kwargs)


def _for_command(fields: Mapping[str, str], values: Mapping[str, Any], kwargs: dict[str, Any]) -> dict[str, str]:
    """Put the values into `env` if they fit. The agent writes a file for each one that stays in `kwargs`."""
    env, room = json.loads(fields.get("env") or "{}"), ALL_VARIABLES
    for name, value in values.items():
        variable, text = variable_of(name), as_text(value)
        size = len(text.encode())
        if size > min(room, LARGEST_VARIABLE) or "\0" in text:
            env.pop(variable, None)
            continue
        env[variable], room = text, room - size
        # Lists and objects are files at any size, so that a script still works when they grow.
        # A call of a URL needs each value with its type.
        if not (isinstance(value, list | dict) or fields.get(HTTP)):
            del kwargs[name]
    changes = {"env": compact_json(env)}
    if kwargs:
        is_large = {name: variable_of(name) not in env for name in kwargs}
        changes |= {"kwargs": compact_json(kwargs), PARAM_FILES: compact_json(is_large), "stage5": "1"}
    elif fields.get("kwargs"):
        changes |= {"kwargs": "{}", PARAM_FILES: ""}
    return changes

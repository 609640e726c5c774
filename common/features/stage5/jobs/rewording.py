"""Recognizes revisions of a job that change only texts for people. Such a change costs no run its secrets."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

_TEXTS = ("title", "description")


def differ_only_in_texts(definitions: Sequence[str]) -> bool:
    """Compare stored definitions without the titles and descriptions of jobs and parameters. '' is a lost one."""
    return all(definitions) and len(set(map(_what_runs, definitions))) == 1


def _what_runs(definition: str) -> str:
    job = _without_texts(json.loads(definition))
    job["params"] = [(name, _without_texts(parameter)) for name, parameter in job.get("params", {}).items()]
    return json.dumps(job, sort_keys=True)


def _without_texts(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if name not in _TEXTS}

"""Gives all refusals of one secret the same command, because each `--job` replaces the earlier jobs."""

import shlex
from collections.abc import Mapping, Sequence

from common.text.phrases import find_phrase
from stage5_ops.access.secrets.checks import job_options
from stage5_ops.access.secrets.users import secrets_in

_ANY_TASK = "--any-task"


def with_one_command(problems: Sequence[str], jobs: Mapping[str, object]) -> list[str]:
    """Return the problems of definitions that are stored together. `jobs` are those among them, by their ids."""
    refusals = [find_phrase(text, "secret.missing", "secret.not-this-job", "secret.not-any-task") for text in problems]
    advised: dict[str, set[str]] = {}
    for refusal in filter(None, refusals):
        name, *more = refusal.values
        advised.setdefault(name, set()).add(more[-1] if more else _ANY_TASK)
    options = {name: _merged(name, given, jobs) for name, given in advised.items()}
    return [
        text.replace(refusal, refusal.removesuffix(refusal.values[-1]) + options[refusal.values[0]])
        if refusal and refusal.values[1:]
        else text
        for text, refusal in zip(problems, refusals, strict=True)
    ]


def _merged(name: str, advised: set[str], jobs: Mapping[str, object]) -> str:
    if _ANY_TASK in advised:
        return _ANY_TASK
    patterns = {pattern for options in advised for pattern in shlex.split(options)[1::2]}
    # A job is refused for its first problem only, so it may need this secret without being among the refusals.
    return job_options(sorted(patterns | {job for job, definition in jobs.items() if name in secrets_in(definition)}))

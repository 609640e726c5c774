"""Generates jobs with schedules, and the parameters of their runs by hand. It imports nothing of dts."""

from random import Random
from typing import Any

JOBS = ("backup", "report")
RECEIVERS = ("chat", "mail", "pager")
PARAMS: dict[str, dict[str, Any]] = {
    "target": {"type": "text", "default": "main"},
    "day": {"type": "date", "default": "today"},
    "dry": {"type": "boolean", "default": False},
}
OTHER_VALUES: dict[str, tuple[Any, ...]] = {
    "target": ("main", "replica", "typo"),
    "day": ("2026-01-01", "2026-01-02"),
    "dry": (True,),
}


def generate_job(random: Random, name: str) -> dict[str, Any]:
    schedule: dict[str, Any] = {
        "every": random.choice(("1m", "1h", "1d", "7d")),
        "overlap": random.choice(("skip", "skip", "allow")),
    }
    command = {"content": "ls"}
    work: list[dict[str, Any]] = [{"task": command}, {"workflow": {"tasks": {"work": command}}}]
    job = {"jobId": name, "schedule": schedule, "oneAtATime": random.choice((None, None, True))} | random.choice(work)
    if params := {param: definition for param, definition in PARAMS.items() if random.random() < 0.6}:
        job["params"] = params
    if "target" in params and random.random() < 0.5:
        schedule["params"] = {"target": "replica"}
    return job


def generate_params(random: Random, job: dict[str, Any]) -> dict[str, Any]:
    """Return the values of a run by hand: those of the schedule, often with one of them changed."""
    params = dict(job["schedule"].get("params", {}))
    if "params" in job and random.random() < 0.7:
        name = random.choice(list(job["params"]))
        params[name] = random.choice(OTHER_VALUES[name])
    return params

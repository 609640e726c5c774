"""Runs `app:run` in each kind of process."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from common.domain.result import Reason
from common.executors.call import CallExecutor
from common.executors.context import ExecutorContext
from tests.common.executors.conftest import Attempt, Start, task_of

KINDS: dict[str, dict[str, Any]] = {
    "fork": {},
    "preload": {},
    "reuse": {"reuse": True},
    "new Python": {"env": {"PYTHONHASHSEED": "1"}},
}


@pytest.fixture(params=[kind if kind == "fork" else pytest.param(kind, marks=pytest.mark.long) for kind in KINDS])
def call(request: pytest.FixtureRequest, context: ExecutorContext, tmp_path: Path) -> Iterator[Start]:
    """`call(code, **spec)` writes the module `app`, and starts an attempt."""
    environ = {"PYTHONPATH": f"{tmp_path}:{tmp_path}/site-packages"}
    (tmp_path / "site-packages").mkdir()
    (tmp_path / "settings.py").write_text("TASKS = {'default': {'BACKEND': 'dts_client.django.Backend'}}")
    preload = ("app",) if request.param == "preload" else ()
    executor = CallExecutor(replace(context, environ=environ, grace=120, preload=preload))
    attempts: list[Attempt] = []

    def begin(code: str, function: str = "app:run", **spec: Any) -> Attempt:
        if not attempts:
            (tmp_path / "app.py").write_text(code)
        attempts.append(Attempt(executor, task_of(function, type="CALL", **KINDS[request.param] | spec)))
        return attempts[-1]

    yield begin
    for attempt in attempts:
        attempt.cancel(Reason.FENCED)
    executor.close()


def django_task(name: str) -> dict[str, Any]:
    """Return the arguments of `call` for a task of Django."""
    about = {"task": name, "backend": "default", "queue": "default", "priority": 0}
    env = {"DJANGO_SETTINGS_MODULE": "settings"}
    return {"function": "dts_client.django:run", "name": name, "args": [about], "env": env}

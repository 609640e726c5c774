"""Workers: does each StageRun in a process of its own, in a sandbox if there is one."""

import json
import os
import subprocess
import sys
import time
from contextlib import closing, suppress
from dataclasses import replace

from dts_tools.course.class_report.maven_mirror import MavenMirror, MirrorAddress
from dts_tools.course.class_report.stage_run import StageResult, StageRun
from dts_tools.course.sandboxed import SandboxedChecks

STAGE_WITHIN = 1800
"""The time limit for each stage, in seconds. A program can freeze the check that runs beside it."""
STOP_WITHIN = 15
"""How many seconds a worker has to end its programs and servers. After that, their guard does it."""
_WORKER = (sys.executable, "-P", "-m", "dts_tools.course.class_report.worker")


class Stopped(Exception):
    """The report was interrupted."""


class Workers:
    """Thread-safe. The caller calls `stop`, waits for its threads, and then calls `close`."""

    def __init__(self, sandbox: SandboxedChecks | None, language: str) -> None:
        self._sandbox = sandbox
        self._language = language
        self._stdin, self._keep_running = os.pipe()
        self._stopped_at: float | None = None

    def check(self, run: StageRun) -> StageResult:
        """Block until the run has ended. A check that breaks off sets `error`. Raises Stopped."""
        self._raise_if_stopped()
        with closing(MavenMirror()) as mirror:
            result = self._check(run, mirror.address)
        if result.refused and mirror.failure:
            # The student's build may be right.
            return replace(result, error=mirror.failure)
        return result

    def _check(self, run: StageRun, mirror: MirrorAddress) -> StageResult:
        folder = run.folder.resolve()
        arguments = (folder / run.work, folder / run.programs, run.stage, run.skipped, self._language)
        prefix = self._sandbox.prefix(folder, mirror.libraries, mirror.socket.parent) if self._sandbox else ()
        with subprocess.Popen(
            [*prefix, *_WORKER, *map(str, arguments), str(mirror.libraries), str(mirror.socket)],
            env=self._sandbox.environment if self._sandbox else None,
            cwd="/" if self._sandbox else None,
            stdin=self._stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            # A second interrupt, from the terminal, would break off its cleaning up.
            start_new_session=True,
        ) as worker:
            try:
                output = self._output(worker)
            finally:
                worker.kill()
        self._raise_if_stopped()
        if output is None:
            return StageResult(error=f"no result in {STAGE_WITHIN // 60} minutes")
        return _decode(*output, worker.returncode)

    def stop(self) -> None:
        """Let all workers end, and return at once."""
        if self._stopped_at is None:
            self._stopped_at = time.monotonic()
            os.close(self._keep_running)

    def close(self) -> None:
        """Release the pipe of the workers."""
        os.close(self._stdin)

    def _raise_if_stopped(self) -> None:
        if self._stopped_at is not None:
            raise Stopped

    def _output(self, worker: subprocess.Popen[bytes]) -> tuple[bytes, bytes] | None:
        limit = time.monotonic() + STAGE_WITHIN
        while time.monotonic() < (limit if self._stopped_at is None else self._stopped_at + STOP_WITHIN):
            with suppress(subprocess.TimeoutExpired):
                return worker.communicate(timeout=1)
        return None


def _decode(stdout: bytes, stderr: bytes, code: int) -> StageResult:
    try:
        found = json.loads(stdout)
        passed = [str(step) for step in found["passed"]]
        return StageResult(
            passed, str(found["mistake"]), bool(found["certain"]), str(found["error"]), bool(found["refused"])
        )
    except ValueError, TypeError, KeyError:
        printed = " ".join(stderr.decode(errors="replace").split())
        return StageResult(certain=False, error=f"exit code {code}: {printed[-400:]}")

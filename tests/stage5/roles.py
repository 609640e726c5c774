"""Processes of stage 5 for servers that the lab does not manage."""

import http.client
import json
import os
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.until import until
from tests.stage5.hosting.server.running import AS_OWN_USER
from tests.stage5.processes import Process, run_dts, start
from tests.support.admin import ADMIN_TOKEN
from tests.support.servers import IN_MEMORY

WITHIN = 90.0


class Roles:
    """Processes with the same settings. Each has its own log. Their Redis needs no files, unless `environ` says so."""

    def __init__(self, directory: Path, environ: Mapping[str, str]) -> None:
        self._directory, self._at_the_end = directory, ExitStack()
        self._port = next(iter(free_ports()))
        self._processes: dict[str, Process] = {}
        self._ready: set[str] = set()
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("DTS_")}
        self.token = environ.get("DTS_API_TOKEN", ADMIN_TOKEN)
        self._environ = {
            **inherited,
            **AS_OWN_USER,
            **IN_MEMORY,
            **environ,
            "DTS_API_LISTEN": f"{LOOPBACK}:{self._port}",
        }

    @property
    def url(self) -> str:
        """The address of the API."""
        return f"http://{LOOPBACK}:{self._port}"

    def start(
        self, *names: str, source: Path | None = None, settings: Mapping[str, str] | None = None, logs: str = "ready"
    ) -> None:
        """Start these processes, like agent-1, and wait until each `logs` this. `source` has another release.

        If an API and a task-manager are ready then, wait until the API has found one, as a load balancer does.
        """
        self._ready = self._ready.union(names) if logs == "ready" else self._ready.difference(names)
        for name in names:
            role = name.partition("-")[0]
            own = {f"DTS_{role.upper()}": name, "DTS_HOME": str(self._directory / name), "DTS_LOG_FORMAT": "text"}
            own |= {"DTS_API_TOKEN": self.token} if role == "api" else {}
            own |= {**(settings or {}), **({"PYTHONPATH": str(source)} if source else {})}
            (log := self._directory / f"{name}.log").write_text("")
            self._processes[name] = process = start(["stage5_ops", role], self._environ | own, self._directory, log)
            self._at_the_end.callback(process.wait)
            self._at_the_end.callback(process.kill)
        for name in names:
            until(partial(self._has_logged, name, logs), within=WITHIN, what=f"{name} to log {logs!r}")
        running = {name.partition("-")[0] for name in self._ready if self._processes[name].poll() is None}
        if running >= {"api", "manager"}:
            until(self._serves, within=WITHIN, what="the API to find a task-manager")

    def stop(self, name: str) -> None:
        """Stop a process as systemd does, and wait for its end."""
        self._processes[name].terminate()
        self.wait(name)

    def wait(self, name: str) -> int:
        """Wait for the end of a process, and return its exit code."""
        return self._processes[name].wait(WITHIN)

    def restart(self, name: str, **how: Any) -> None:
        """Stop a process and start it again, with the options of `start`."""
        self.stop(name)
        self.start(name, **how)

    def dts(self, *words: str, source: Path | None = None) -> subprocess.CompletedProcess[str]:
        """Run a command of this release, or that in `source`, with the same settings. It works on the store itself."""
        home = {"DTS_HOME": str(self._directory / "client")}
        home |= {"PYTHONPATH": str(source)} if source else {}
        return run_dts(words, self._environ | home, self._directory)

    def _has_logged(self, name: str, text: str) -> bool:
        log = self.log(name)
        assert text in log, log
        return True

    def _serves(self) -> bool:
        answer = self._request("GET", "/readyz", None)
        assert answer[0] == 200, answer
        return True

    def log(self, name: str) -> str:
        return (self._directory / f"{name}.log").read_text()

    def ask(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        """Send a request to the API. Returns 0 if it does not answer."""
        return self._request(method, f"/api/v1{path}", body)

    def _request(self, method: str, path: str, body: Any) -> tuple[int, Any]:
        with closing(http.client.HTTPConnection(LOOPBACK, self._port, timeout=30)) as there:
            try:
                text = None if body is None else json.dumps(body)
                headers = {"Content-Type": "application/json", "Authorization": f"Bearer {self.token}"}
                there.request(method, path, text, headers)
                answer = there.getresponse()
                return answer.status, json.loads(answer.read() or b"{}")
            except OSError, http.client.HTTPException:
                return 0, {}

    def ended_well(self, task_id: str) -> bool:
        return bool(self.ask("GET", f"/tasks/{task_id}")[1].get("status") == "SUCCESS")

    def close(self) -> None:
        self._at_the_end.close()


@contextmanager
def roles(directory: Path, environ: Mapping[str, str]) -> Iterator[Roles]:
    found = Roles(directory, environ)
    try:
        yield found
    finally:
        found.close()

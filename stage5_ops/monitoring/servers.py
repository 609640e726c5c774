"""Runs Prometheus and Alertmanager on this machine during a block."""

import shutil
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.error import URLError

from dts_tools.lab.cluster.launch import log_tail
from dts_tools.lab.errors import MissingServer, StartFailed
from dts_tools.lab.http import open_url
from dts_tools.lab.ports import LOOPBACK, free_ports, is_free
from dts_tools.lab.until import WaitTimeout, until
from stage5_ops.monitoring.configuration import ALERTMANAGER, PROMETHEUS, MonitoringAddresses, write
from stage5_ops.monitoring.receiver import AlertReceiver, OnAlert

READY_WITHIN = 60.0
ENDS_WITHIN = 10.0
PROGRAMS = {
    "prometheus": ("prometheus", ("prometheus",)),
    "promtool": ("prometheus", ("promtool",)),
    "alertmanager": ("prometheus-alertmanager", ("alertmanager", "prometheus-alertmanager")),
    "amtool": ("prometheus-alertmanager", ("amtool",)),
}
"""For each program: the Debian package, and its possible names on PATH."""


@dataclass(frozen=True, slots=True)
class MonitoringServers:
    """The running servers and their URLs."""

    prometheus: str
    alertmanager: str
    processes: Sequence[subprocess.Popen[bytes]]

    @property
    def works(self) -> bool:
        """Whether both servers still run."""
        return all(process.poll() is None for process in self.processes)


@contextmanager
def run_monitoring(
    api_url: str, token: str, on_alert: OnAlert, hurry: int = 1, ca: str = ""
) -> Iterator[MonitoringServers]:
    """Monitor the system with this API. `on_alert` is called with a line for each alert that fires or clears.

    Both servers end after the block, or when this process ends, even if it is killed. In that case files stay in the
    temporary directory. Raises MissingServer, StartFailed and NoFreePort.
    """
    prometheus, alertmanager = find_program("prometheus"), find_program("alertmanager")
    with ExitStack() as at_the_end:
        folder = Path(tempfile.mkdtemp(prefix="dts-monitor-"))
        at_the_end.callback(shutil.rmtree, folder, ignore_errors=True)
        receiver = at_the_end.enter_context(_listening(on_alert))
        there, port = f"{LOOPBACK}:{receiver.server_address[1]}", 0

        def alerts(at: int) -> list[str]:
            write(folder, MonitoringAddresses(api_url, token, f"{LOOPBACK}:{at}", there, hurry, ca))
            own = ["--config.file", ALERTMANAGER, "--storage.path", "alertmanager", "--cluster.listen-address="]
            return [str(alertmanager), *own, f"--web.listen-address={LOOPBACK}:{at}"]

        def metrics(at: int) -> list[str]:
            own = ["--config.file", PROMETHEUS, "--storage.tsdb.path", "prometheus", "--log.level=warn"]
            return [str(prometheus), *own, f"--web.listen-address={LOOPBACK}:{at}"]

        first, port = at_the_end.enter_context(_running(folder, "alertmanager", alerts))
        second, at = at_the_end.enter_context(_running(folder, "prometheus", metrics))
        yield MonitoringServers(f"http://{LOOPBACK}:{at}", f"http://{LOOPBACK}:{port}", (first, second))


@contextmanager
def _listening(on_alert: OnAlert) -> Iterator[AlertReceiver]:
    with AlertReceiver(LOOPBACK, 0, on_alert) as receiver:
        thread = threading.Thread(target=receiver.serve_forever, args=(0.1,), name="alerts", daemon=True)
        thread.start()
        try:
            yield receiver
        finally:
            receiver.shutdown()
            thread.join()


@contextmanager
def _running(
    folder: Path, name: str, command: Callable[[int], Sequence[str]]
) -> Iterator[tuple[subprocess.Popen[bytes], int]]:
    """Start a server on a free port, and wait until it is ready. If the port is in use meanwhile, try another one."""
    for port in free_ports():
        with _process(folder, name, command(port)) as process:
            if _ready(process, port):
                yield process, port
                return
            if process.poll() is None or is_free(port):
                raise StartFailed(
                    f"{name} did not get ready within {READY_WITHIN:g} s", log_tail(folder / f"{name}.log")
                )


@contextmanager
def _process(folder: Path, name: str, command: Sequence[str]) -> Iterator[subprocess.Popen[bytes]]:
    with (folder / f"{name}.log").open("ab") as log:
        # In its own session, the server does not receive Ctrl-C. This process stops it.
        process = subprocess.Popen(
            command, cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
        )
    # The guard's pipe is closed when this process ends, even by SIGKILL. Then the guard kills the server.
    guard = subprocess.Popen(
        ["sh", "-c", f"read _; kill -9 {process.pid}"], stdin=subprocess.PIPE, start_new_session=True
    )
    try:
        yield process
    finally:
        guard.kill()
        guard.communicate()
        process.terminate()
        try:
            process.wait(ENDS_WITHIN)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def _ready(process: subprocess.Popen[bytes], port: int) -> bool:
    """Wait until the server is ready. Returns False if it ended, or after READY_WITHIN."""

    def answers() -> bool:
        try:
            with open_url(f"http://{LOOPBACK}:{port}/-/ready", timeout=2) as answer:
                return bool(answer.status == 200)
        except URLError, OSError:
            return False

    try:
        until(lambda: process.poll() is not None or answers(), READY_WITHIN, every=0.05)
    except WaitTimeout:
        return False
    return process.poll() is None


def find_program(name: str) -> Path:
    """Return the path of a program. Raises MissingServer, which says what to install."""
    package, names = PROGRAMS[name]
    for program in names:
        if found := shutil.which(program):
            return Path(found)
    raise MissingServer(
        f"{name} is not on PATH: apt-get install {package}, or download it from https://prometheus.io/download/"
    )

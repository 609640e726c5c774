"""Measures how much processor time open pages cost a whole stage 5."""

import html
import http.client
import re
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import Self

import psutil

from dts_client import Client
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import stage
from tests.stage5.console.login import log_in

PATHS = (
    *["/"] * 12,
    *["/tasks"] * 8,
    *["/tasks?status=RUNNING"] * 4,
    *["/tasks?status=FAILED"] * 4,
    *["/agents"] * 4,
    *["/agents/agent-1", "/system", "/jobs"] * 2,
    *("/workflows", "/notifications"),
)
RUNNING = 5
"""How many running tasks are open, each twice."""
MEASURED = ("api", "manager", "redis")


class OpenPages:
    """Keeps pages open until the end of the block. They ask for updates as the console's script does."""

    def __init__(self, address: str, token: str, paths: Sequence[str]) -> None:
        self._address, self._headers, self._paths = address, {"Cookie": log_in(address, token)}, paths
        self._ended, self._at_the_end = threading.Event(), ExitStack()

    def __enter__(self) -> Self:
        for path in self._paths:
            with closing(http.client.HTTPConnection(self._address, timeout=60)) as connection:
                connection.request("GET", path, headers=self._headers)
                text = connection.getresponse().read().decode()
            found = re.search(r'data-at="([\d.]+)"', text)
            assert found, f"{path} is no live page"
            self._start(self._update, path, found[1])
            if output := re.search(r'data-stream="([^"]+)"', text):
                self._start(self._follow, html.unescape(output[1]), {})
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._at_the_end.close()

    def _start(self, target: Callable[..., None], *args: object) -> None:
        thread = threading.Thread(target=target, args=args, daemon=True)
        thread.start()
        self._at_the_end.callback(thread.join)

    def _update(self, path: str, since: str) -> None:
        while not self._ended.wait(0.1):
            self._follow(path, {"X-Live": "1", "X-Live-Since": since})

    def _follow(self, path: str, headers: Mapping[str, str]) -> None:
        with closing(http.client.HTTPConnection(self._address, timeout=60)) as connection:
            connection.request("GET", path, headers=self._headers | headers)
            answer = connection.getresponse()
            assert answer.status == 200, f"{path}: {answer.status}"
            while answer.readline() and not self._ended.is_set():
                pass


def shares(seconds: float) -> Iterator[tuple[str, int, dict[str, float]]]:
    """Return the state of the system, the number of open pages, and how much of a core each kind of process uses."""
    with Cluster.temporary(stage("5"), agents=3) as cluster, ExitStack() as cleanup:
        url, token = (cluster.environment[name] for name in ("DTS_API_URL", "DTS_API_TOKEN"))
        client = cleanup.enter_context(Client(url, token=token))
        running = [client.submit("sleep 3600", name=f"long-{number}").task_id for number in range(RUNNING)]
        ended = [client.submit("true", name="short", tags={"team": "blue"}) for _ in range(200)]
        client.wait(ended[-1].task_id)
        paths = [*PATHS, *(f"/tasks/{task_id}" for task_id in running * 2)]
        for state in ("no task changes", "2 tasks a second"):
            if state != "no task changes":
                cleanup.enter_context(_flow(client))
            yield state, 0, _shares(cluster, seconds)
            with OpenPages(url.removeprefix("http://"), token, paths):
                # Pages that were just opened are updated more often.
                threading.Event().wait(10)
                yield state, len(paths), _shares(cluster, seconds)


@contextmanager
def _flow(client: Client) -> Iterator[None]:
    """Submit two short tasks a second."""
    ended = threading.Event()

    def submit() -> None:
        while not ended.wait(0.5):
            client.submit("sleep 0.5", name="flow")

    thread = threading.Thread(target=submit)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def _shares(cluster: Cluster, seconds: float) -> dict[str, float]:
    begun, first = time.monotonic(), _used(cluster)
    threading.Event().wait(seconds)
    passed, last = time.monotonic() - begun, _used(cluster)
    return {kind: (last[kind] - first[kind]) / passed for kind in MEASURED}


def _used(cluster: Cluster) -> dict[str, float]:
    """Return the processor time of each kind of process so far, in seconds."""
    used = dict.fromkeys(MEASURED, 0.0)
    for member in cluster.members():
        if (kind := member.name.partition("-")[0]) in used:
            used[kind] += sum(psutil.Process(member.body.pid).cpu_times()[:2])
    return used

"""A client with several addresses waits while the servers choose a new primary."""

import socket
import threading
from collections.abc import Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from dts_client.errors import Unavailable
from dts_client.http import Http
from dts_tools.lab.ports import LOOPBACK, free_ports


class SkippingClock:
    now = 0.0

    def monotonic(self) -> float:
        return self.now

    time = monotonic

    def wait(self, event: threading.Event, seconds: float) -> bool:
        self.now += seconds
        return False


@pytest.fixture
def http() -> Iterator[Http]:
    """The first server is dead. The second finds its store after as many seconds as the path says."""
    clock = SkippingClock()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            ready = clock.now >= int(self.path[1:])
            self.send_response(200 if ready else 503)
            self.end_headers()
            self.wfile.write(b"{}" if ready else b'{"code": "UNAVAILABLE", "detail": "no primary"}')

    with ThreadingHTTPServer((LOOPBACK, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        urls = f"http://{LOOPBACK}:{next(free_ports())},http://{LOOPBACK}:{server.server_port}"
        with closing(Http(urls, "", clock)) as connection:
            yield connection
        server.shutdown()


def test_a_request_outlasts_a_failover(http: Http) -> None:
    assert http.ask("GET", "/15") == {}
    assert http.answering == http.urls.split(",")[1]


def test_after_twenty_seconds_the_error_is_that_of_the_server_that_runs(http: Http) -> None:
    with pytest.raises(Unavailable, match="no primary"):
        http.ask("GET", "/22")


@pytest.mark.timeout(60)
def test_a_frozen_api_is_left_long_before_the_usual_time_limit(http: Http, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dts_client.http.GIVE_WAY_AFTER", 0.1)
    working = http.urls.split(",")[1]
    with socket.create_server((LOOPBACK, 0)) as frozen:
        urls = f"http://{LOOPBACK}:{frozen.getsockname()[1]},{working}"
        with closing(Http(urls, "", http.clock)) as connection:
            assert connection.ask("GET", "/0") == {}
            assert connection.answering == working

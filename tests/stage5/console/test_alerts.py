"""The alerts of Prometheus on the system page."""

import json
import socket
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.errors import Unavailable
from common.process.service import ServiceHost
from dts_tools.lab.until import until
from stage5_ops.console.alerts import firing_alerts
from tests.stage5.console.conftest import MakeApi

pytestmark = pytest.mark.long


def alert(name: str, severity: str, state: str = "firing") -> dict[str, Any]:
    return {
        "labels": {"alertname": name, "severity": severity},
        "annotations": {"summary": f"{name} <b>", "runbook_url": f"docs/runbooks.md#{name.lower()}"},
        "state": state,
        "activeAt": "2026-11-28T17:15:05.123456789Z",
        "value": "1e+00",
    }


ALERTS = [alert("AgentsMissing", "warning"), alert("NoLeader", "critical"), alert("ApiSlow", "info", "pending")]


@pytest.fixture
def prometheus() -> Iterator[str]:
    """Answers like GET /api/v1/alerts of Prometheus."""

    class Answers(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if self.path != "/api/v1/alerts":
                self.send_error(404)
                return
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"status": "success", "data": {"alerts": ALERTS}}).encode())

        def log_message(self, *_: object) -> None:
            """Print nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Answers) as server:
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


def test_firing_alerts_are_listed_the_worst_first_with_links(make_api: MakeApi, prometheus: str) -> None:
    api = make_api(prometheus_url=prometheus, grafana_url="http://127.0.0.1/grafana/")
    assert api.console.alerts
    host = ServiceHost([api.console.alerts], SystemClock())
    host.start()
    try:
        text = until(lambda: "NoLeader" in (text := api.browser().get("/system").text) and text, 30)
    finally:
        host.stop()
    assert text.index("/runbooks/noleader") < text.index("/runbooks/agentsmissing")
    assert "NoLeader &lt;b&gt;" in text
    assert "ApiSlow" not in text
    assert 'href="http://127.0.0.1/grafana/d/dts-overview"' in text


def test_without_prometheus_the_page_names_the_setting(make_api: MakeApi) -> None:
    assert "DTS_PROMETHEUS_URL" in make_api().browser().get("/system").text


def test_a_prometheus_that_is_away_is_unavailable() -> None:
    with socket.socket() as deaf:
        # The port stays bound, so that no other server gets it.
        deaf.bind(("127.0.0.1", 0))
        with pytest.raises(Unavailable, match="Prometheus does not answer"):
            firing_alerts(f"http://127.0.0.1:{deaf.getsockname()[1]}")


def test_an_https_address_is_asked_with_tls(prometheus: str) -> None:
    with pytest.raises(Unavailable, match=r"Prometheus does not answer: .*SSL"):
        firing_alerts(prometheus.replace("http:", "https:"))


def test_another_page_is_not_taken_for_prometheus(prometheus: str) -> None:
    with pytest.raises(Unavailable, match="is not the address of a Prometheus"):
        firing_alerts(f"{prometheus}elsewhere")


def test_prometheus_is_asked_without_a_proxy(prometheus: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{deaf.getsockname()[1]}")
        monkeypatch.setenv("no_proxy", "")
        assert [row["name"] for row in firing_alerts(prometheus)] == ["NoLeader", "AgentsMissing"]

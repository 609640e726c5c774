"""The alerts of Prometheus on the system page."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest

from common.clock import SystemClock
from common.lab.until import until
from common.process.service import Host
from tests.stage5.console.conftest import Opens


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
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"status": "success", "data": {"alerts": ALERTS}}).encode())

        def log_message(self, *_: object) -> None:
            """Print nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Answers) as server:
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


def test_firing_alerts_are_listed_the_worst_first_with_links(opens: Opens, prometheus: str) -> None:
    door = opens(prometheus_url=prometheus, grafana_url="http://127.0.0.1/grafana/")
    assert door.console.alerts
    host = Host([door.console.alerts], SystemClock())
    host.start()
    try:
        text = until(lambda: "NoLeader" in (text := door.browser().get("/system").text) and text, 30)
    finally:
        host.stop()
    assert text.index("/runbooks/noleader") < text.index("/runbooks/agentsmissing")
    assert "NoLeader &lt;b&gt;" in text
    assert "ApiSlow" not in text
    assert 'href="http://127.0.0.1/grafana/d/dts-overview"' in text


def test_without_prometheus_the_page_names_the_setting(opens: Opens) -> None:
    assert "DTS_PROMETHEUS_URL" in opens().browser().get("/system").text

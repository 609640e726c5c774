"""Receives alerts from Alertmanager, and prints each as a line. You can use it as an example for your own receiver.

python -m stage5_ops.monitoring.receiver 127.0.0.1:9095
"""

import json
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

LARGEST = 4 << 20
"""The largest message, in bytes."""
PATIENCE = 10.0
"""The time limit in seconds for receiving a message."""

OnAlert = Callable[[str], None]


class AlertReceiver(ThreadingHTTPServer):
    """The server for Alertmanager's webhook. It calls `on_alert` with a line for each alert that fires or clears."""

    daemon_threads = True

    def __init__(self, host: str, port: int, on_alert: OnAlert) -> None:
        self.on_alert = on_alert
        super().__init__((host, port), _Handler)


class _Handler(BaseHTTPRequestHandler):
    server: AlertReceiver
    timeout = PATIENCE

    def do_POST(self) -> None:
        length = self.headers.get("Content-Length", "")
        if not length.isdecimal() or int(length) > LARGEST:
            self.send_error(413)
            return
        try:
            received = list(lines(json.loads(self.rfile.read(int(length)))))
        except ValueError, TypeError, KeyError, AttributeError:
            # After a 4xx status, Alertmanager does not repeat the message.
            self.send_error(400)
            return
        for line in received:
            self.server.on_alert(line)
        self.send_response(204)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - as http.server calls it
        """Don't log requests."""


def lines(message: Mapping[str, Any]) -> Iterator[str]:
    """Yield a line for each alert in a message: time, status, severity, name and summary."""
    for alert in message["alerts"]:
        firing = alert["status"] == "firing"
        labels, words = alert["labels"], alert["annotations"]
        severity = f" {labels.get('severity', '')}" if firing else ""
        text = f"{alert['startsAt' if firing else 'endsAt'][:19]}Z {alert['status']}{severity} {labels['alertname']}"
        text += f": {words.get('summary', '')}" + _advice(words) * firing
        # Labels may contain line ends and control characters.
        yield "".join(char if char.isprintable() else "?" for char in text)


def _advice(words: Mapping[str, Any]) -> str:
    """Return a reference to the runbook; for pages of dts, the command that shows them."""
    page = words.get("runbook_url", "")
    own = re.fullmatch(r"docs/([\w-]+)\.md(#[\w-]+)?", page)
    return f" – `dts docs {own[1]}{own[2] or ''}`" if own else f" – see {page}" if page else ""


def _print(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def main() -> None:
    """Listen at the given address and print alerts until Ctrl-C."""
    address = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:9095"
    host, _, port = address.rpartition(":")
    try:
        with AlertReceiver(host, int(port), _print) as receiver, suppress(KeyboardInterrupt):
            receiver.serve_forever()
    except (OSError, ValueError, OverflowError) as error:
        sys.exit(f"can't listen at {address!r}: {error}; give it an address like 127.0.0.1:9095")


if __name__ == "__main__":
    main()

"""A starter for step 4.1: an HTTP server that answers, and stores nothing."""

import json
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


class Api(BaseHTTPRequestHandler):
    """Answers each request in a thread of its own."""

    def do_POST(self) -> None:
        task = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        print("a task:", task)
        self.answer(201, {"taskId": "first"})

    def do_GET(self) -> None:
        self.answer(200, {"taskId": self.path.rpartition("/")[2]})

    def answer(self, status: int, body: dict[str, Any]) -> None:
        """Send a status and a JSON object."""
        raw = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(raw)))
        self.end_headers()
        self.wfile.write(raw)


ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Api).serve_forever()

"""A substitute for curl. It sends one request over plain HTTP, and never uses a proxy."""

import os
import sys
import time
from argparse import Namespace
from collections.abc import Sequence
from http.client import HTTPConnection, HTTPException, HTTPResponse
from pathlib import Path
from typing import BinaryIO
from urllib.parse import urlsplit

from dts_tools.lab.clients.substitute import SubstituteParser

TRANSIENT = (408, 429, 500, 502, 503, 504)
"""The statuses after which --retry sends the request again."""


def main(arguments: Sequence[str]) -> int:
    """Send the request, and print its answer."""
    options = _parse(arguments)
    try:
        answer = _send_with_retries(options)
        if options.output:
            with Path(options.output).open("wb") as file:
                _write(answer, file, with_headers=options.include)
        else:
            _write(answer, sys.stdout.buffer, with_headers=options.include)
    except (OSError, HTTPException) as error:
        sys.exit(f"curl: {error}")
    except ValueError:
        # The library's message would repeat the header, which may have a token.
        sys.exit("curl: the URL or a header is invalid")
    sys.stdout.write(options.write_out.replace("%{http_code}", str(answer.status)).replace("\\n", "\n"))
    return 0


def _parse(arguments: Sequence[str]) -> Namespace:
    parser = SubstituteParser("curl", "curl")
    parser.add_argument("url")
    parser.add_argument("-X", "--request")
    parser.add_argument("-H", "--header", action="append", default=[])
    parser.add_argument("-d", "--data")
    parser.add_argument("--json")
    parser.add_argument("-i", "--include", action="store_true")
    parser.add_argument("-o", "--output")
    parser.add_argument("-w", "--write-out", default="")
    parser.add_argument("--retry", type=int, default=0)
    parser.add_argument("-s", "-S", "-N", action="store_true", help="no effect")
    parser.add_argument("--noproxy", help="no effect")
    options = parser.parse_args(arguments)
    if "://" not in options.url:
        options.url = f"http://{options.url}"
    if not options.url.startswith("http://") or options.url.startswith("http:///"):
        parser.error("the URL must begin with http:// and a host")
    if any(value and value.startswith("@") for value in (options.data, options.json, *options.header)):
        parser.error("@FILE is not supported")
    return options


def _send_with_retries(options: Namespace) -> HTTPResponse:
    for retry in range(options.retry):
        answer = _send(options)
        if answer.status not in TRANSIENT:
            return answer
        answer.close()
        time.sleep(2**retry)  # noqa: TID251  curl's own pauses
    return _send(options)


def _send(options: Namespace) -> HTTPResponse:
    headers = {"Accept": "*/*"}
    body = None
    if options.json is not None:
        body = os.fsencode(options.json)
        headers["Content-Type"] = "application/json"
    elif options.data is not None:
        body = os.fsencode(options.data)
        headers["Content-Type"] = "application/x-www-form-urlencoded"
    for header in options.header:
        name, _, value = header.partition(":")
        headers[name.title()] = value.strip()
    url = urlsplit(options.url)
    path = url._replace(scheme="", netloc="", fragment="").geturl()
    default_method = "GET" if body is None else "POST"
    connection = HTTPConnection(url.hostname or "", url.port)
    connection.request(options.request or default_method, path, body, headers)
    return connection.getresponse()


def _write(answer: HTTPResponse, output: BinaryIO, *, with_headers: bool) -> None:
    if with_headers:
        output.write(f"HTTP/{answer.version / 10} {answer.status} {answer.reason}\n{answer.headers}".encode())
    while part := answer.read1():
        output.write(part)
        output.flush()

"""Builds the request of a call."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import SplitResult, urlsplit

from common.text.syntax.call_variables import VARIABLE
from dts_client.pool import Request
from stage5_ops.agents.http.program.encoders import body_encoder, in_header, in_url, parse_content_type, parse_json
from stage5_ops.agents.http.program.messages import Refused
from stage5_ops.agents.http.program.variables import Value, Variables


def build_request(http: Mapping[str, Any], variables: Variables, environ: Mapping[str, str]) -> tuple[str, Request]:
    """Return the URL's scheme, host and port, and the request to send there. Raises Refused."""
    url = _parse_url(variables.fill("url", http["url"], in_url))
    written = http.get("headers", {})
    headers = {"User-Agent": "dts", "Accept": "*/*", **_trace_headers(environ)}
    for name, template in written.items():
        text = variables.fill(f"headers.{name}", template, in_header).strip()
        if re.search(r"[^\t -~]", text):
            raise Refused(f"http.headers.{name}: it has a line break or a character outside ASCII")
        headers[name.title()] = text
    headers["Dts-Task-Id"] = environ["TASK_ID"]
    headers["Dts-Attempt"] = environ["TASK_ATTEMPT"]
    headers["Dts-Shard-Index"] = environ.get("TASK_SHARD", "0")
    headers["Dts-Shard-Total"] = environ.get("TASK_SHARDS", "1")
    try:
        body = _body(http, variables, headers)
    except (LookupError, UnicodeError):
        raise Refused("http: the charset in Content-Type is unknown, or lacks a character of the body") from None
    path = url.path or "/"
    if url.query:
        path += f"?{url.query}"
    # Some applications compare names like SOAPAction exactly.
    spellings = {name.title(): name for name in written}
    headers = {spellings.get(name, name): text for name, text in headers.items()}
    return f"{url.scheme}://{url.netloc}", Request(http["method"], path, body, headers)


def _parse_url(text: str) -> SplitResult:
    with suppress(ValueError):
        url = urlsplit(text)
        if "@" in url.netloc:
            raise Refused("http.url: it has a user or a password; send them in the header Authorization")
        has_host = url.hostname and url.port != 0 and not re.search(r"[ ${}]", url.netloc)
        # urlsplit drops line breaks silently.
        if url.scheme in ("http", "https") and has_host and text.isprintable():
            return url
    raise Refused("http.url: with its variables, it is not a URL like https://billing.internal/jobs/settle")


def _trace_headers(environ: Mapping[str, str]) -> dict[str, str]:
    """A run without a trace sends none, because an invented parent would overrule the application's sampling."""
    return {name.title(): environ[name] for name in ("TRACEPARENT", "TRACESTATE") if environ.get(name)}


def _body(http: Mapping[str, Any], variables: Variables, headers: dict[str, str]) -> bytes | None:
    """Return the body, and add its Content-Type to `headers` if they have none."""
    if "json" in http:
        charset = parse_content_type(headers.setdefault("Content-Type", "application/json")).charset
        document = variables.fill_json("json", http["json"])
        return json.dumps(document, separators=(",", ":")).encode(charset or "utf-8")
    if not (template := http.get("body")):
        return None
    content_type = parse_content_type(headers.get("Content-Type", ""), template)
    if content_type.is_form:
        # YAML's `body: |` ends in a line break, which would become part of the last value.
        template = template.rstrip("\r\n")
    encoder = body_encoder(content_type)
    if content_type.name and VARIABLE.fullmatch(template.strip()) and not content_type.is_json:
        # The value is the whole document, and not a part of one.
        encoder = Value.single
    text = variables.fill("body", template, encoder)
    if content_type.is_json:
        try:
            parse_json(text)
        except ValueError:
            raise Refused("http.body: with its variables, it is not valid JSON; use `json` instead") from None
    headers.setdefault("Content-Type", "text/plain; charset=utf-8")
    return text.encode(content_type.charset or "utf-8")

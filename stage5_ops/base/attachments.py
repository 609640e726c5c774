"""The response that downloads a user's file."""

import re
from collections.abc import Iterable
from urllib.parse import quote

from flask import Response

from stage4_api.api.handling.problems import TOO_MANY_STREAMS, Problem
from stage4_api.api.handling.routes import Context

AS_ATTACHMENT = {
    "Content-Type": "application/octet-stream",
    "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'; sandbox",
    "X-Accel-Buffering": "no",
}


def attachment_response(context: Context, path: str, size: int, content: Iterable[bytes]) -> Response:
    """Browsers save the file, and never show it: it could be a page with scripts. Raises Problem."""
    if not context.waiting_slots.acquire(blocking=False):
        raise Problem(TOO_MANY_STREAMS, "try again later")
    name = path.rpartition("/")[2]
    plain = re.sub(r"[^A-Za-z0-9._ -]", "_", name)
    disposition = f"attachment; filename=\"{plain}\"; filename*=UTF-8''{quote(name, safe='')}"
    headers = {**AS_ATTACHMENT, "Content-Disposition": disposition, "Content-Length": str(size)}
    response = Response(content, headers=headers)
    response.call_on_close(context.waiting_slots.release)
    return response

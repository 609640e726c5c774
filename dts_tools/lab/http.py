"""HTTP requests of the lab and the demos. Internal."""

from functools import cache
from http.client import HTTPResponse
from urllib.parse import urlsplit
from urllib.request import HTTPSHandler, OpenerDirector, ProxyHandler, Request, build_opener

from dts_client.tls import is_loopback, trusting


def open_url(request: Request | str, timeout: float) -> HTTPResponse:
    """Like `urlopen`, but it never sends a request for this machine to a proxy."""
    url = urlsplit(request if isinstance(request, str) else request.full_url)
    answer: HTTPResponse = _opener(direct=is_loopback(url.hostname or "")).open(request, timeout=timeout)
    return answer


@cache
def _opener(*, direct: bool) -> OpenerDirector:
    return build_opener(ProxyHandler({} if direct else None), HTTPSHandler(context=trusting()))

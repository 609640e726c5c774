"""HTTP requests of the lab and the demos. Internal."""

from functools import cache
from http.client import HTTPResponse
from http.cookiejar import CookieJar
from urllib.parse import urlsplit
from urllib.request import HTTPCookieProcessor, HTTPSHandler, OpenerDirector, ProxyHandler, Request, build_opener

from dts_client.tls import is_loopback, trusting


def open_url(request: Request | str, timeout: float, cookies: CookieJar | None = None) -> HTTPResponse:
    """Like `urlopen`, but it never sends a request for this machine to a proxy. It keeps cookies in `cookies`."""
    url = urlsplit(request if isinstance(request, str) else request.full_url)
    answer: HTTPResponse = _opener(is_loopback(url.hostname or ""), cookies).open(request, timeout=timeout)
    return answer


@cache
def _opener(direct: bool, cookies: CookieJar | None) -> OpenerDirector:
    handlers = [] if cookies is None else [HTTPCookieProcessor(cookies)]
    return build_opener(ProxyHandler({} if direct else None), HTTPSHandler(context=trusting()), *handlers)

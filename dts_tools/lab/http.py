"""HTTP requests of the lab and the demos."""

from collections.abc import Mapping
from functools import cache
from http.client import HTTPResponse
from http.cookiejar import CookieJar
from urllib.parse import urlsplit
from urllib.request import HTTPCookieProcessor, HTTPSHandler, OpenerDirector, ProxyHandler, Request, build_opener

from dts_client.tls import is_loopback, trusting
from dts_tools.lab.ports import LOOPBACK


def open_url(request: Request | str, timeout: float, cookies: CookieJar | None = None) -> HTTPResponse:
    """Like `urlopen`, but it never sends a request for this machine to a proxy. It keeps cookies in `cookies`."""
    url = urlsplit(request if isinstance(request, str) else request.full_url)
    answer: HTTPResponse = _opener(is_loopback(url.hostname or ""), cookies).open(request, timeout=timeout)
    return answer


@cache
def _opener(direct: bool, cookies: CookieJar | None) -> OpenerDirector:
    handlers = [] if cookies is None else [HTTPCookieProcessor(cookies)]
    return build_opener(ProxyHandler({} if direct else None), HTTPSHandler(context=trusting()), *handlers)


def proxy_exception(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the no_proxy with which curl reaches a local cluster directly; {} if it does so already."""
    has_proxy = any(value for name, value in environ.items() if name.lower() in ("http_proxy", "all_proxy"))
    listed = environ.get("no_proxy") or environ.get("NO_PROXY", "")
    hosts = listed.replace(",", " ").split()
    if not has_proxy or listed == "*" or LOOPBACK in hosts:
        return {}
    return {"no_proxy": ",".join([*hosts, LOOPBACK])}

"""The connections to one API, direct or through the proxy in HTTPS_PROXY. Internal."""

import json
import os
import re
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import urllib3
from urllib3.exceptions import ConnectTimeoutError, HTTPError, NameResolutionError, NewConnectionError, ProxyError

from dts_client import interception
from dts_client.errors import BadSetting, NotConnected, Unanswered
from dts_client.proxy import proxy_advice, proxy_to_server
from dts_client.tls import handshake_error, trusting

NOT_SENT = (NewConnectionError, ConnectTimeoutError, NameResolutionError)


class Pool:
    """Thread-safe. `base` is a valid URL, without a login because messages show it. Raises BadSetting."""

    def __init__(self, base: str, context: ssl.SSLContext | None, timeout: urllib3.Timeout) -> None:
        self._base, self._proxy = base, None
        url = urllib3.util.parse_url(base)
        options: dict[str, Any] = {"maxsize": 16, "block": False, "retries": False, "timeout": timeout}
        # Plain HTTP is always direct, because a proxy could read the token.
        if url.scheme == "https":
            options["ssl_context"] = context or trusting()
            self._proxy = proxy_to_server((url.host or "").strip("[]"), url.port or 443, os.environ)
        self._manager = (
            urllib3.ProxyManager(f"http://{self._proxy.address}", proxy_headers=self._proxy.headers, **options)
            if self._proxy
            else urllib3.PoolManager(**options)
        )

    def request(self, method: str, url: str, **options: Any) -> urllib3.BaseHTTPResponse:
        """Send a request once. Raises as `errors` does."""
        if answer := interception.answer:
            path = urllib3.util.parse_url(url).path or ""
            document = answer(method, path, options.get("headers", {}), options.get("body"))
            return urllib3.HTTPResponse(json.dumps(document).encode(), status=200)
        if self._base == interception.NO_SERVER:
            raise BadSetting("this client was created in the test mode and has no server; add the fixture `dts_tasks`")
        if interception.before_sending:
            interception.before_sending(self._base, options.get("headers", {}))
        with self.errors():
            return self._manager.request(method, url, redirect=False, **options)

    @contextmanager
    def errors(self) -> Iterator[None]:
        """Translate the errors of urllib3: NotConnected or Untrusted if nothing was sent, otherwise Unanswered."""
        try:
            yield
        except (HTTPError, OSError) as error:
            # urllib3 also raises ProxyError if a tunnel breaks after the request has gone through it.
            cause = error.original_error if isinstance(error, ProxyError) else error
            why = brief(cause) + proxy_advice(self._proxy)
            if isinstance(cause, NOT_SENT) or "Tunnel connection failed" in str(cause):
                raise NotConnected(f"can't reach the API at {self._base}: {why}") from error
            lost = Unanswered(f"the API at {self._base} has not answered: {why}")
            raise handshake_error(cause, self._base) or lost from error

    def close(self) -> None:
        """Close all connections."""
        pools = self._manager.pools
        for key in pools.keys():  # noqa: SIM118  it can't be iterated
            # `clear` closes them only when nothing refers to them any more, such as the traceback of an error.
            if pool := pools.get(key):
                pool.close()
        self._manager.clear()


def brief(error: Exception) -> str:
    """Remove Python objects from the library's message."""
    return re.split(r">: |^HTTPS?Connection\(.*?\): ", str(error))[-1] or type(error).__name__

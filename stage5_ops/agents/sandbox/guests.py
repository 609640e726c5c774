"""Keeps the credentials of a machine's owner from its guests, also from the builds of their packages."""

import re
from collections.abc import Mapping
from dataclasses import replace

from common.executors.context import ExecutorContext

_OF_BUILDS = re.compile(r"UV_.*|(HTTPS?|ALL)_PROXY|SSL_CLIENT_CERT", re.IGNORECASE)
_HARMLESS = re.compile(
    r"UV_(NO_\w+|CONCURRENT_\w+|OFFLINE|NATIVE_TLS|SYSTEM_CERTS|HTTP_TIMEOUT|COMPILE_BYTECODE|REQUIRE_HASHES)=.*"
    r"|UV_(EXCLUDE_NEWER|PYTHON_(DOWNLOADS|INSTALL_DIR|PREFERENCE))=.*"
    r"|UV_FIND_LINKS=/[^:]*"
    # Only a host, because some indexes have their token in the path.
    r"|(UV_DEFAULT_INDEX|UV_INDEX_URL|\w+_PROXY)=(\w+://)?[\w.:\[\]-]+(/simple)?/?",
    re.IGNORECASE,
)


def for_guests(context: ExecutorContext) -> ExecutorContext:
    """Return the context without the variables that may have credentials."""
    environ = {
        name: value
        for name, value in context.environ.items()
        if not _OF_BUILDS.fullmatch(name) or _HARMLESS.fullmatch(f"{name}={value}")
    }
    return replace(context, environ=environ, passthrough=tuple({"USER", "LOGNAME"}.intersection(context.passthrough)))


def hidden_from_guests(environ: Mapping[str, str]) -> list[str]:
    """Return the files that may have the credentials for an index or a proxy."""
    named = filter(None, map(environ.get, ("UV_CONFIG_FILE", "SSL_CLIENT_CERT", "ssl_client_cert")))
    return ["/etc/uv", "/etc/xdg/uv", "/etc/pip.conf", "/etc/xdg/pip", "/etc/environment", *named]

"""The command that joins a machine: which address it names, and why that may not work."""

import re
import shlex
from urllib.parse import urlsplit

from dts_client.tls import is_loopback


def choose_url(used: str, announced: str) -> str:
    """Return the server's address for another machine, or several with commas between them; '' if none is known.

    `used` is the address by which the admin has reached the API. It comes first, because it may be that of a proxy,
    which the server doesn't know. `announced` is the one that `dts server` prints.
    """
    known = [url.strip().rstrip("/") for url in (*used.split(","), announced) if url.strip()]
    if usable := [
        url for url in dict.fromkeys(url.strip().rstrip("/") for url in used.split(",")) if not url_problem(url)
    ]:
        return ",".join(usable)
    return next((url for url in known if not url_problem(url)), known[0] if known else "")


def url_problem(urls: str) -> str:
    """Return why other machines can't join at these addresses: 'invalid', 'loopback' or 'plain' (HTTP); else ''."""
    problems = {_problem(url) for url in urls.split(",")}
    return next((problem for problem in ("invalid", "loopback", "plain") if problem in problems), "")


def _problem(url: str) -> str:
    try:
        parts = urlsplit(url)
        host, port = parts.hostname, parts.port
    except ValueError:
        return "invalid"
    if parts.scheme not in ("http", "https") or not host or port == 0 or re.search(r"[@?#\\\s]", url):
        return "invalid"
    if is_loopback(host) or host.endswith(".localhost"):
        return "loopback"
    return "plain" if parts.scheme == "http" else ""


def ssh_host(urls: str) -> str:
    """Return the host of the first address as `scp` takes it; a placeholder if the address is invalid."""
    if url_problem(urls) == "invalid":
        return "SERVER"
    return re.sub(r":\d*$", "", urlsplit(urls.partition(",")[0]).netloc)


def join_command(url: str, token: str, reuse: str | None) -> str:
    """Return the command, quoted for a shell."""
    return shlex.join(["dts", "agent", "join", url, token, *(["--id", reuse] if reuse else [])])

"""The function of the job link-check."""

import urllib3


def check(url: str) -> str:
    """Fetch a page. An exception fails the run."""
    status = urllib3.request("GET", url, timeout=30).status
    if status >= 400:
        raise RuntimeError(f"{url} answers with {status}")
    return f"{url} is up"

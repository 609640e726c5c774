"""Adds the other settings for Redis to its URL, so that the URL alone is enough to connect."""

from collections.abc import Mapping
from urllib.parse import parse_qsl, quote, urlencode, urlsplit


def with_options(url: str, options: Mapping[str, object]) -> str:
    """Add options to the query of a URL. Existing ones are not replaced."""
    parts = urlsplit(url)
    query = dict(parse_qsl(parts.query, keep_blank_values=True))
    missing = {name: str(value) for name, value in options.items() if name not in query}
    return parts._replace(query=urlencode({**query, **missing})).geturl() if missing else url


def with_credentials(url: str, user: str, password: str) -> str:
    """Add user and password to a URL, unless it has them."""
    parts = urlsplit(url)
    if not password or "@" in parts.netloc:
        return url
    return parts._replace(netloc=f"{quote(user, safe='')}:{quote(password, safe='')}@{parts.netloc}").geturl()


def address_of(url: str) -> str:
    """Return the URL without its user, passwords and options."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{parts.path}"


def uses_sentinels(url: str) -> bool:
    """Return whether the URL uses Sentinels to find the master."""
    return urlsplit(url).scheme.endswith("+sentinel")


def uses_tls(url: str) -> bool:
    """Return whether the URL uses TLS."""
    return urlsplit(url).scheme.startswith("rediss")

"""Anyone with the URL of a chat can post to it, so viewers see only the scheme and host of receivers."""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from common.features.notifications.receivers import HIDDEN, list_receivers

_USERS_DATA = frozenset({"args", "kwargs", "env", "labels", "tags", "params", "returned", "json"})
"""Fields in which `notify` is only a word."""
_BEGINNING = r"((?:[a-z]+\+)?https?:(?:\\?/){2}[^/\\?#\"]*)"
_URL = re.compile(rf"{_BEGINNING}(.*)", re.IGNORECASE | re.DOTALL)
_IN_JSON = re.compile(rf'(?<="){_BEGINNING}(?:\\.|[^"\\])*+', re.IGNORECASE)


def hide_url(url: str) -> str:
    """Return a URL like https://example.com/***. Mail addresses, names of secrets and bare hosts stay as they are."""
    found = _URL.fullmatch(url)
    return f"{found[1]}/{HIDDEN}" if found and found[2].strip("/") else url


def hide_urls(document: Any, exempt: Collection[str] = ()) -> Any:
    """Return a copy of a JSON document in which each `notify`, at any depth, has hidden URLs.

    Objects of the projects in `exempt` stay as they are.
    """
    if isinstance(document, list | tuple):
        return [hide_urls(item, exempt) for item in document]
    if not isinstance(document, Mapping) or (
        exempt and str(document.get("project") or document.get("projectId")) in exempt
    ):
        return document
    return {name: _field(name, value, exempt) for name, value in document.items()}


def hide_urls_in(message: str) -> str:
    """Hide all URLs in a message that has `notify`. It may be invalid JSON, as dead letters are."""
    return _IN_JSON.sub(lambda found: hide_url(found[0]), message) if "notify" in message else message


def receiver_urls(definition: Mapping[str, Any]) -> Iterator[str]:
    """Yield the URLs of all receivers in the document of a valid job, schedule, workflow or task."""
    yield from (receiver["url"] for receiver in list_receivers(definition.get("notify")))
    for part in (*map(definition.get, ("schedule", "task", "workflow")), *definition.get("tasks", {}).values()):
        yield from receiver_urls(part) if part else ()


def _field(name: str, value: Any, exempt: Collection[str]) -> Any:
    if name == "notify":
        return _receivers(value)
    if name == "tasks" and isinstance(value, Mapping):
        # These names are chosen by users.
        return {key: hide_urls(task) for key, task in value.items()}
    return value if name in _USERS_DATA else hide_urls(value, exempt)


def _receivers(value: Any) -> Any:
    if isinstance(value, list | tuple):
        return [_receivers(item) for item in value]
    if isinstance(value, Mapping) and "url" in value:
        return {**value, "url": _receivers(value["url"])}
    return hide_url(value) if isinstance(value, str) else hide_urls(value)

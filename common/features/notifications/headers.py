"""The headers of receivers are secrets: answers hide their values, and a schedule that is sent back keeps them."""

import re
from collections.abc import Callable, Mapping
from typing import Any, TypedDict, cast

from common.features.notifications.fields import HIDDEN_URL, hidden_headers, missing_value
from common.features.notifications.receivers import HIDDEN, is_hidden, list_receivers
from dts_client.json_types import Document


class _Receiver(TypedDict, total=False):
    """The fields of a receiver that can hold secrets."""

    url: str
    headers: dict[str, str]


Change = Callable[[str, _Receiver], _Receiver]
"""Called with the path of a `notify` in its document, and a receiver with headers. Returns the changed receiver."""
_STRING = r'"(?:\\.|[^"\\])*+"?'
_HEADERS = re.compile(rf'("headers?"\s*:\s*)(?:[{{\[](?:{_STRING}|[^"}}\]])*+[}}\]]?|{_STRING})', re.IGNORECASE)


def hide_headers(document: Mapping[str, Any]) -> Document:
    """Return the document of a task, a workflow or a schedule with *** for the value of each header."""
    return _changed(document, lambda _, one: one | {"headers": dict.fromkeys(one["headers"], HIDDEN)})


def hide_headers_in(message: str) -> str:
    """Return a message with *** for the headers of its receivers. It may be invalid JSON, as dead letters are."""
    return _HEADERS.sub(rf'\1"{HIDDEN}"', message) if "notify" in message else message


def restore_headers(document: Mapping[str, Any], stored: Mapping[str, Any]) -> Document:
    """Return the document with the stored value for each header that is ***.

    Raises ValueError if `stored` has no such header at the same path and for the same URL. Otherwise, whoever may edit
    a schedule could have the secret sent to another server.
    """
    known: dict[tuple[str, str, str], list[str]] = {}

    def collect(path: str, one: _Receiver) -> _Receiver:
        for name, value in one["headers"].items():
            known.setdefault((path, one["url"], name), []).append(value)
        return one

    def restore(path: str, one: _Receiver) -> _Receiver:
        headers = dict(one["headers"])
        for name in hidden_headers(one):
            # Several receivers can have one URL; they get their values in order.
            if not (values := known.get((path, one["url"], name))):
                raise ValueError(f"{path}notify: {missing_value(name)}")
            headers[name] = values.pop(0)
        return one | {"headers": headers}

    check_urls_given(document)
    _changed(stored, collect)
    return _changed(document, restore)


def check_urls_given(document: Mapping[str, Any]) -> None:
    """Raise ValueError if a receiver in a task, workflow, schedule or job was copied from a viewer's answer."""

    def check(path: str, one: _Receiver) -> _Receiver:
        if is_hidden(one["url"]):
            raise ValueError(f"{path}notify: {HIDDEN_URL}")
        return one

    _changed(document, check, having="url")


def _changed(document: Mapping[str, Any], change: Change, path: str = "", having: str = "headers") -> Document:
    found = dict(document)
    if notify := document.get("notify"):
        each = [
            change(path, cast(_Receiver, receiver)) if having in receiver else receiver
            for receiver in list_receivers(notify)
        ]
        found["notify"] = each if isinstance(notify, list) else each[0]
    for part in ("task", "workflow", "schedule"):
        if isinstance(document.get(part), Mapping):
            found[part] = _changed(document[part], change, f"{path}{part}.", having)
    if isinstance(tasks := document.get("tasks"), Mapping):
        found["tasks"] = {name: _changed(task, change, f"{path}tasks.{name}.", having) for name, task in tasks.items()}
    return found

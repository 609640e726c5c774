"""The field that notifications add to a task."""

from collections.abc import Mapping
from typing import Annotated, Any

from common.domain.task_fields import BaseFields, FieldRules
from common.features.notifications.receivers import HIDDEN, NotifyField, NotifyValue, is_hidden, list_receivers

HIDDEN_URL = f"the URL ends with /{HIDDEN}, as viewers see it: write it again, or read it with an operator's token"


class NotifyFields(BaseFields):
    """`notify` says who is notified when the task fails."""

    notify: Annotated[NotifyField | None, FieldRules(read_by="agents", child="inherited")] = None


def check_not_hidden(notify: NotifyValue | None) -> NotifyValue | None:
    """Return the field, unless a header or URL was copied from an answer that hides it. Raises ValueError."""
    for receiver in list_receivers(notify):
        if is_hidden(receiver["url"]):
            raise ValueError(HIDDEN_URL)
        for name in hidden_headers(receiver):
            raise ValueError(missing_value(name))
    return notify


def hidden_headers(receiver: Mapping[str, Any]) -> list[str]:
    """Return the names of its headers whose values are hidden."""
    return [name for name, value in receiver.get("headers", {}).items() if value == HIDDEN]


def missing_value(name: str) -> str:
    """Return the error for such a header."""
    return f"the header {name} is {HIDDEN}, because dts never shows its value: write the value again"

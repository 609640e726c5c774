"""The field that notifications add to a task. Internal."""

from typing import Annotated

from common.domain.task_fields import BaseFields, Since
from common.features.notifications.receivers import NotifyField


class NotifyFields(BaseFields):
    """`notify` says who is notified when the task fails."""

    notify: Annotated[NotifyField | None, Since("0.2.0", read_by="agents", child="inherited")] = None

"""Decides by the codes in a refusal whether the receiver or the message is at fault."""

from stage5_ops.automation.notifications.delivery.responses import is_blocked, response_error, response_fields
from stage5_ops.automation.notifications.delivery.webhooks import ChatBusy, InvalidMessage, NotSent, Reply

_INVALID_STATUSES = (400, 413, 422)
_BUSY = {
    "dingtalk": (-1, 90002, 90018, 90030, 130101, 410100, 660026),
    "feishu": (2200, 9499, 11232, 11233, 230020, 99991400),
    "wecom": (-1, 45009, 45033),
}
"""Too many messages, or a fault of the chat's servers."""
_UNUSABLE_ROBOT = {
    "dingtalk": (300001, 300005, 310000, 400013, 400101, 400102, 400106),
    "feishu": (19001, 19007, 19021, 19022),
    "wecom": (93000, 93004, 93008),
}
"""The robot is disabled or unknown, or it does not accept this sender."""
_ABOUT_MESSAGE = {("dingtalk", "310000"): "keyword", ("feishu", "9499"): "bad request"}
"""These codes have several meanings. With these words in its text, the error is about the message."""


def error_class(form: str, reply: Reply) -> type[NotSent]:
    """Return the class of error for a refusal. `form` names the chat, and is '' for a program."""
    fields = response_fields(reply.body) or {}
    code = str(fields.get("errcode", fields.get("code", fields.get("StatusCode"))))
    if (words := _ABOUT_MESSAGE.get((form, code))) and words in response_error(reply.body).lower():
        return InvalidMessage
    if code in map(str, _BUSY.get(form, ())) or is_blocked(form, fields):
        return ChatBusy
    if code in map(str, _UNUSABLE_ROBOT.get(form, ())):
        return NotSent
    # Any other code may be about the message, like a banned word. No chat publishes a complete list of such codes.
    has_error_in_200 = reply.status // 100 == 2 and response_error(reply.body)
    return InvalidMessage if reply.status in _INVALID_STATUSES or has_error_in_200 else NotSent

"""The errors that are known to be about one message or its address. After any other error, a message waits.

Chats and mail servers publish no complete list of their errors. An unknown one may mean "too many messages", so
giving up could lose the report of a failure.
"""

import re

from stage5_ops.automation.notifications.delivery.responses import response_fields
from stage5_ops.automation.notifications.delivery.webhooks import Reply

_TOO_LARGE = 413
_INVALID_REQUEST = (400, 422)
"""A program means the message by these. Chats also use them for their limits."""
_CHAT_CODES = {
    "dingtalk": ("430101", "430102", "430103", "430104"),
    "discord": ("50035",),
    "feishu": ("19024", "230022", "230025", "230028"),
}
"""The content is not allowed, is too long, or lacks the robot's keyword."""
_CHAT_TEXTS = {
    "dingtalk": ("keyword", "关键词"),
    "feishu": ("bad request",),
    "slack": ("invalid_payload", "invalid_blocks", "msg_too_long"),
    "telegram": ("message is too long", "can't parse entities"),
    "wecom": ("exceed max length",),
}
"""The same for errors that have no code, or one with several meanings."""
_MAIL_ERROR = re.compile(
    r"""\b5\.1\.(1|2|3|6|10)\b                          # RFC 3463: the address does not exist
      | \b5\.(2\.3|3\.4|6\.\d)\b                        # RFC 3463: the size or the content of the mail
      | (mailbox|user)\ not\ found | user\ unknown | no\ such\ user | bad\ address\ syntax
      | content\ (denied|rejected)
    """,
    re.VERBOSE | re.IGNORECASE,
)


def is_about_message(form: str, reply: Reply) -> bool:
    """Return whether a receiver may accept other messages. `form` names the chat, and is '' for a program."""
    if reply.status == _TOO_LARGE:
        return True
    if not form:
        return reply.status in _INVALID_REQUEST
    fields = response_fields(reply.body) or {}
    code = str(fields.get("errcode", fields.get("code")))
    text = reply.body.decode(errors="replace").lower()
    return code in _CHAT_CODES.get(form, ()) or any(words in text for words in _CHAT_TEXTS.get(form, ()))


def is_about_mail(code: int, text: str) -> bool:
    """Return whether a mail server will never accept this mail, or never deliver to its address."""
    # Postfix refuses an unknown sender in the same words as an unknown recipient.
    return code // 100 == 5 and bool(_MAIL_ERROR.search(text)) and "sender" not in text.lower()

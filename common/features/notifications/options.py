"""Converts options and settings, which name URLs, events and headers apart, to the field `notify`."""

import re
from collections.abc import Sequence
from typing import Any
from urllib.parse import urlsplit

from common.features.notifications.receivers import CHATS, MAIL, SECRET, NotifyValue, check_notify, list_receivers

KNOWN = {
    "hooks.slack.com": "slack",
    "oapi.dingtalk.com": "dingtalk",
    "open.feishu.cn": "feishu",
    "open.larksuite.com": "feishu",
    "qyapi.weixin.qq.com": "wecom",
    "api.telegram.org": "telegram",
    **dict.fromkeys(("discord.com", "ptb.discord.com", "canary.discord.com", "discordapp.com"), "discord"),
}
"""Hosts of chats."""
TEAMS = re.compile(r"\.(webhook\.office\.com|logic\.azure\.com|powerplatform\.com)$")
_BETWEEN_URLS = re.compile(r"\s*,\s*(?=[a-z+]+://|mailto:|secret:)|\s+(?=[a-z+]+://|mailto:|secret:)", re.IGNORECASE)


def notify_from_options(
    urls: Sequence[str], on: Sequence[str] = (), headers: Sequence[str] = (), after: int = 1
) -> NotifyValue:
    """Return the field for these URLs. `headers` are lines like `Authorization: Bearer abc`. Raises ValueError.

    A text can have several URLs, with commas or blanks between them.
    Headers are secrets, so they go to one receiver: the only HTTP URL, or else the only one that is not a chat.
    """
    shared: dict[str, Any] = {"on": ",".join(on) or None, "after": after}
    each = [url for text in urls for url in _BETWEEN_URLS.split(text)]
    receivers = list_receivers(check_notify({"url": each, **shared}))
    if headers:
        by_http = [receiver for receiver in receivers if urlsplit(receiver["url"]).scheme not in (MAIL, SECRET)]
        targets = by_http
        if len(by_http) > 1:
            targets = [receiver for receiver in by_http if not detect_format(receiver["url"])[0]]
        if len(targets) != 1:
            raise ValueError("headers: they need exactly one webhook among the URLs, so that no other gets the secret")
        targets[0]["headers"] = list(headers)
    return check_notify(receivers if len(receivers) > 1 else receivers[0])


def detect_format(url: str) -> tuple[str, str]:
    """Return the form of message for a URL ('' is JSON for programs), and the URL without the form."""
    form, plus, rest = url.partition("+")
    if plus and form.lower() in CHATS:
        return form.lower(), rest
    host = (urlsplit(url).hostname or "").removesuffix(".")
    return "teams" if TEAMS.search(host) else KNOWN.get(host, ""), url

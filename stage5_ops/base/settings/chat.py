"""The team's chat: the default receiver of a server without DTS_NOTIFY_URL."""

from common.features.notifications.receivers import Notify

CHAT_SECRET = "dts.chat"  # noqa: S105  only its name
"""The secret with the chat's URL. The name has no hyphen, so no project can own it."""
CHAT = Notify.model_validate({"url": f"secret:{CHAT_SECRET}"})
"""Compare by identity: the server may use the secret, but a job that names it needs the usual permission."""

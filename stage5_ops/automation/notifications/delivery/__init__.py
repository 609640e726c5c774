"""Sends one notification: to a webhook, a chat or a mail server."""

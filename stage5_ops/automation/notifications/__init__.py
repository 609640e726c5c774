"""Notifications: webhooks, chats and mail for tasks that fail. A plug-in; see common.process.plugins."""

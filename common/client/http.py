"""Re-exports dts_client.http."""

from dts_client.http import Document, Http, Misdirected, Refused, rest_of

__all__ = ["Document", "Http", "Misdirected", "Refused", "rest_of"]

"""The type of JSON objects whose fields are not declared. Internal."""

from typing import Any

Document = dict[str, Any]

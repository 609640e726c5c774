"""Reads the body of an agent's request, and says what is wrong with it."""

from typing import Any

from pydantic import ValidationError

from common.domain.parsing.names import error_message
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import Call, Q


def parse(call: Call[Q, Any], body: bytes | str) -> Q:
    """Raises Refused. Its text names fields, but never repeats what the agent sent."""
    try:
        return call.request.model_validate_json(body, by_name=False)
    except ValidationError as error:
        details = error.errors(include_url=False)[:5]
    if details[0]["type"] == "json_invalid":
        raise Refused("NOT_JSON", details[0]["msg"])
    problems = (f"{'.'.join(map(str, detail['loc'])) or 'the body'}: {error_message(detail)}" for detail in details)
    raise Refused("INVALID_BODY", "; ".join(problems))


def too_large(call: Call[Any, Any]) -> Refused:
    """Return the refusal of a body that exceeds the limit of its request."""
    return Refused("TOO_LARGE", f"`{call.name}` accepts at most {call.largest:,} bytes; send less in one request")

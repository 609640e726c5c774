"""Encodes the info of members as JSON, in the same way for all registries."""

import json

from common.contracts import MemberInfo
from common.domain.errors import BadSetting
from common.text.formatting import json_object

MAX_INFO_BYTES = 65_536
"""The largest info in bytes. It is limited because every watcher reads that of all members."""


def encode(member: str, info: MemberInfo) -> bytes:
    """Encode `info` as JSON. Raises BadSetting if that fails or the result is too long."""
    try:
        text = json.dumps(dict(info), ensure_ascii=False, allow_nan=False).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise BadSetting(f"the registered info of {member} is not JSON: {error}") from error
    if len(text) > MAX_INFO_BYTES:
        raise BadSetting(
            f"the registered info of {member} has {len(text)} bytes, more than {MAX_INFO_BYTES}; shorten its labels"
        )
    return text


def decode(text: bytes | str) -> MemberInfo:
    """Decode the info in `text`. Returns an empty one if it is invalid."""
    return json_object(text)

"""Shows calls of URLs on pages."""

import json
from collections.abc import Mapping
from typing import Any

from common.features.stage5.http_call import call_line
from stage5_ops.automation.jobs.console.editing.url_call import texts_of_call


def as_request(task: Mapping[str, Any] | None) -> str:
    """Return the request that a task sends and the answer that it expects, for people to read; '' for a command."""
    call = task and task.get("http")
    if not call:
        return ""
    texts = texts_of_call(call)
    paragraphs = [f"{call_line(call)}\n{texts['header_lines']}".strip(), texts["body"]]
    if "expect" in call:
        paragraphs.append(f"expect: {json.dumps(call['expect'], ensure_ascii=False)}")
    return "\n\n".join(filter(None, paragraphs))

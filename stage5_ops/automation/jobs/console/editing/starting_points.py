"""What a new job can begin with. Each example runs as it is."""

from collections.abc import Mapping

from stage5_ops.automation.jobs.console.editing.times import DEFAULTS, FIELDS, with_repeat

_BASH = """\
#!/usr/bin/env bash
set -Eeuo pipefail
trap 'echo "Stopped at line $LINENO: $BASH_COMMAND" >&2' ERR

echo "Started on $HOSTNAME"
"""
_PYTHON = """\
import platform

print("Started on", platform.node())
"""
STEPS = """\
jobId: {prefix}several-steps
title: {title}
workflow:
  tasks:
    export:
      content: echo "export"
    check:
      needs: [export]
      content: echo "check"
    report:
      needs: [export]
      retries: 2
      content: echo "report"
    send:
      needs: [check, report]
      content: echo "send"
"""
_FORMS = {
    "bash": {"start": "bash", "command": _BASH},
    "python": {"start": "python", "command": _PYTHON},
    "url": {"start": "url", "timeout": "5m"},
}
_IN_LINKS = {name: name for name in (*FIELDS, "timeout", "retries", "startWithin")}
_IN_LINKS |= {"scheduleId": "name", "content": "command", "begin": "from"}
"""The fields that a link can fill, by their names in its query. There, `from` names the job to copy."""


def first_texts(query: Mapping[str, str]) -> dict[str, str]:
    """Return the texts with which the form for a new job opens."""
    linked = {field: query[name] for name, field in _IN_LINKS.items() if query.get(name)}
    return DEFAULTS | _FORMS.get(query.get("start", ""), {}) | with_repeat(linked)

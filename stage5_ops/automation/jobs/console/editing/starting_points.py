"""What a new job can begin with. Each example runs as it is."""

from stage5_ops.automation.jobs.console.editing.times import DEFAULTS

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


def first_texts(start: str) -> dict[str, str]:
    """Return the texts with which the form for a new job opens at this starting point."""
    return DEFAULTS | _FORMS.get(start, {})

"""The warnings about what an agent saw in an attempt that succeeded."""

from common.text.error_line import error_line
from common.text.phrases import Phrase, phrase
from common.text.syntax.ignores import Kind, with_ignore_advice, with_script_advice

BACKGROUND_KILLED = "background-killed"
_LONGEST_DETAIL = 300


def attempt_warning(kind: str, detail: str, *, in_script: bool) -> Phrase:
    """Return the message. `detail` names the killed programs. Only scripts have comments."""
    if len(detail) > _LONGEST_DETAIL:
        # What is left of a secret before three dots is masked too.
        detail = f"{detail[:_LONGEST_DETAIL]}..."
    english = (
        "these programs were still running when the task ended, and were killed: {}. "
        "Wait for each one (in a shell: `wait PID`), or start a service with `systemd-run`"
    )
    message = phrase("run-warning.background", english, detail)
    return _with_advice(message, Kind.BACKGROUND, in_script=in_script)


def _with_advice(message: str, kind: Kind, *, in_script: bool) -> Phrase:
    if in_script:
        return with_ignore_advice(message, kind)
    return with_script_advice(message, kind)


def read_attempt_warning(kind: str, text: str) -> str:
    """Return the English text that an agent has sent as a phrase, without control characters and logins in URLs.

    The agent can't remove these itself, because it would no longer recognize a secret that has one.
    """
    for in_script in (True, False):
        before, _, after = attempt_warning(kind, "\0", in_script=in_script).partition("\0")
        if text.startswith(before) and text.endswith(after):
            detail = text.removeprefix(before).removesuffix(after)
            return attempt_warning(kind, error_line(" ".join(detail.splitlines())), in_script=in_script)
    return text

"""Finds commands that let a daemon start a container, which dts can't stop."""

from common.text.patterns import lazy_pattern
from common.text.phrases import Phrase, phrase

_OPTIONS = r"(?: ++-\S++(?: ++(?!-|run\b|up\b|start\b)[^\s;&|]++)?){0,8}"
_START = lazy_pattern(
    rf"(?<![\w.-])(?P<client>docker(?:-compose)?|nerdctl|podman(?:-remote)?)(?P<options>{_OPTIONS})"
    rf"(?: ++(?:container|compose){_OPTIONS})? ++(?P<verb>run|up|start ++(?:-i?ai?|--attach))"
    r"(?![^\s;&|])(?P<rest>[^\n;&|]*+)"
)
_REMOTE = lazy_pattern(r" (?:--remote(?!=false)|-r|--url|--connection|-c)\b")
_DETACHED = lazy_pattern(r" (?:-[it]*d[it]*|--detach|--wait)(?!\S)")
_TRAP = lazy_pattern(r"\btrap\b.{0,200}\b(?:(?:SIG)?TERM|15)\b")
_EXIT_TRAP = lazy_pattern(r"\btrap\b.{0,200}\bEXIT\b")
_WAIT = lazy_pattern(r"(?:^|[\n;&|])[ \t]*+wait\b")
_STOP = lazy_pattern(r"\b(?:docker|nerdctl|podman)\b[^\n;&|]{0,200} (?:kill|stop|down|rm)\b")
_NOT_RUN = lazy_pattern(r"\b(?:echo|printf|systemd-run)\b[^\n;&|(]*+")


def container_mistakes(code: str, script: str = "", shell: str = "") -> list[tuple[str, Phrase]]:
    """Return the text and the reason for the first container that dts can't manage.

    `code` is the `script` without its quoted parts and line continuations.
    """
    if _has_trap(shell, code) and _STOP.search(script):
        return []
    for start in _START.finditer(_NOT_RUN.sub("", code)):
        client = start["client"]
        detached = _DETACHED.search(start["rest"])
        has_daemon = client != "podman" or _REMOTE.search(start["options"]) or "CONTAINER_HOST=" in code
        is_service = detached and (start["verb"] == "up" or " --restart" in start["rest"])
        if has_daemon and not is_service:
            english = (
                "a daemon runs this container, so it outlives a cancel or a timeout, and can overlap with a retry. "
                "Run it with `&` and `wait`, and stop it in a `trap` for TERM, as `dts docs containers` shows. "
                "Start a service with `-d --restart`"
            )
            return [(client, phrase("shell.container", english))]
    return []


def _has_trap(shell: str, code: str) -> bool:
    """Return whether a trap runs as soon as the shell gets TERM."""
    if _TRAP.search(code):
        # A command in the foreground would delay it.
        return bool(_WAIT.search(code))
    return shell == "bash" and bool(_EXIT_TRAP.search(code))

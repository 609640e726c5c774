"""Expectation: what a check expects, how it looks, and the command with which a person sees the same."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from dts_tools.course.processes import command_of, process_of, processes_of

MOST = 400
"""How many characters of a value are shown."""


@dataclass(frozen=True, slots=True)
class Cause:
    """A mistake that any step can find: the id of its text in the section `program`, and its values."""

    claim: str
    values: Mapping[str, object]
    seen: str = ""
    """What is shown as found, if the expectation has looked in another place."""


@dataclass(frozen=True, slots=True)
class Expectation:
    """An expectation. `look` returns whether it is met, and what was found."""

    expected: str
    look: Callable[[], tuple[bool, str]]
    command: str = ""
    """The command with which a person sees the same."""
    cause: Callable[[], Cause | None] = lambda: None
    """Called if the expectation is not met. A cause replaces the step's own explanation, which would mislead."""


def process_gone(run: str, pid: int) -> Expectation:
    """Expect that a process of this check has ended. Zombies count as ended."""

    def look() -> tuple[bool, str]:
        alive = process_of(run, pid) is not None
        return not alive, str(pid) if alive else ""

    return Expectation("", look, f"ps -o pid= {pid}")


def sleeping(run: str, seconds: str, count: int) -> Expectation:
    """Expect `count` processes of this check with the command `sleep SECONDS`."""

    def look() -> tuple[bool, str]:
        pids = [process.pid for process in processes_of(run) if command_of(process) == ["sleep", seconds]]
        return len(pids) == count, "\n".join(f"{pid} sleep {seconds}" for pid in pids)

    return Expectation("", look, f"pgrep -af 'sleep {seconds}'")


def trimmed(output: str) -> str:
    """Return output without the line breaks at its end. Checks ignore them, because `$(…)` in a shell removes them."""
    return output.rstrip("\n")


def format_fields(values: dict[str, str]) -> str:
    """Return fields as text: name=value, in quotes if the value has spaces or line breaks."""
    return "  ".join(f"{name}={_value(value)}" for name, value in values.items())


def _value(value: str) -> str:
    text = value if value.isprintable() and value and " " not in value else repr(value)
    return text if len(text) <= MOST else f"{text[:MOST]}…"

"""Turns the short commands of a check into lines that a student can paste into a terminal."""

import re
import shlex

from dts_tools.lab.clients.kafka_commands import produce

LONGEST = 500
"""Longer commands are abridged in the report of a mistake."""
_REDIS_CLI = re.compile(r"(^|[|;] )redis-cli (?!-[pu] )")
_ZK_CLI = re.compile(r"(^|[|;] )zkCli\.sh (?!-server )")
_PROGRAM = re.compile(r"\$\(([a-z]+-\d+)\)")


def runnable(command: str) -> str:
    """Add the server's address, in the variable that `dts env` sets.

    A signal to one of the student's programs becomes a comment, because its pid may belong to another process by now.
    """
    if command.startswith("kill "):
        return "# " + _PROGRAM.sub(r"\1", command)
    command = _REDIS_CLI.sub(r"\1redis-cli -p $REDISCLI_PORT ", command)
    return _ZK_CLI.sub(r"\1zkCli.sh -server $DTS_ZOOKEEPER ", command)


def with_prompt(line: str) -> str:
    """Put a shell's prompt before a command. A comment gets none: it describes an action that has no command."""
    return line if line.startswith("#") else f"$ {line}"


def abridged(command: str) -> str:
    """Return a command, or its beginning if it would fill the screen. That is a comment, because it can't be run."""
    if len(command) <= LONGEST:
        return command
    return f"# {command[: LONGEST // 2]}…"


def send_command(topic: str, message: bytes) -> str:
    """Return a command that sends a message to a topic. Bytes that are not UTF-8 are shown as escapes."""
    text = message.decode(errors="backslashreplace")
    return f"{produce(topic)} <<< {shlex.quote(text)}"

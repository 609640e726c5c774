"""`dts tiny N --show NAME`: types the commands of a script, and checks that its lines really appear."""

import re
import tomllib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from importlib.resources import files

from dts_tools.lab.until import WaitTimeout, until
from dts_tools.tiny import clients
from dts_tools.tiny.playground import Mistake, Playground
from dts_tools.tiny.prompt import Prompt
from dts_tools.tiny.screen import PROMPT

TOUR = "tour"
LOOKS = ("tasks", "nodes", "topics", "ps", "!cat")
"""Commands that change nothing. They are repeated until they print the expected lines."""
LIMIT = 60.0


@dataclass(frozen=True, slots=True)
class Step:
    """A command and the lines that must follow, in any order. A step without a command only waits."""

    command: str
    expected: Sequence[str]


@dataclass(frozen=True, slots=True)
class Show:
    """A script of shows.toml."""

    name: str
    processes: Sequence[str]
    script: str
    cause: str = ""

    @property
    def steps(self) -> Iterator[Step]:
        for part in re.split(f"^{PROMPT}", self.script, flags=re.MULTILINE):
            command, *expected = part.split("\n") if part else [""]
            yield Step(command, [line for line in expected if line])


def shows_of(stage: int) -> dict[str, Show]:
    """Return the shows of a stage by name: its tour, then its faults."""
    found = tomllib.loads(files("dts_tools.tiny").joinpath("shows.toml").read_text("utf-8"))[str(stage)]
    return {
        name: Show(name, values["processes"], "\n" + values["script"], values.get("cause", ""))
        for name, values in found.items()
    }


def missing(expected: Sequence[str], printed: str) -> list[str]:
    """Return the expected lines that were not printed, and those after "not " that were.

    `…` stands for any text. Each printed line counts once.
    """
    lines, absent = [" ".join(line.split()) for line in printed.splitlines()], []
    for wanted in expected:
        pattern = re.compile(".*".join(map(re.escape, " ".join(wanted.removeprefix("not ").split()).split("…"))))
        if found := next(filter(pattern.fullmatch, lines), None):
            lines.remove(found)
        if bool(found) == wanted.startswith("not "):
            absent.append(wanted)
    return absent


class Player:
    """Plays a show in a playground."""

    def __init__(self, playground: Playground, limit: float = LIMIT) -> None:
        self._playground, self._screen, self._limit = playground, playground.screen, limit
        self._prompt = Prompt(playground)

    def play(self, show: Show) -> None:
        """Raises Mistake if an expected line does not appear."""
        self._playground.start_all(show.processes)
        for step in show.steps:
            self._play(step)

    def _play(self, step: Step) -> None:
        printed = ""
        expected = [self._translated(line) for line in step.expected]
        looks = step.command.partition(" ")[0] in LOOKS

        def has_appeared() -> bool:
            nonlocal printed
            printed = self._prompt.answer(step.command) if looks else self._screen.recent()
            return not missing(expected, printed)

        if step.command and not looks:
            self._screen.forget()
            self._type(step.command)
        try:
            until(has_appeared, self._limit, every=0.2 if looks else None)
        except WaitTimeout:
            raise Mistake(self._playground.texts("mistake.show", line=missing(expected, printed)[0])) from None
        finally:
            if looks:
                self._screen.say(PROMPT + step.command, bold=True)
                self._screen.say(printed)

    def _type(self, command: str) -> None:
        if command.startswith("intercept "):
            self._intercept(*command.split(" ", 2)[1:])
            return
        self._screen.say(PROMPT + command, bold=True)
        if answer := self._prompt.answer(command):
            self._screen.say(answer)

    def _intercept(self, agent: str, content: str) -> None:
        """Freeze an agent while it waits in BRPOP, and submit a task. By hand, that has to be done within a second."""
        with clients.redis_of(self._playground.settings) as redis:
            message = clients.new_task(redis, content)

            def taken_while_frozen() -> bool:
                self._playground.change("freeze", agent)
                redis.lpush(clients.QUEUE, message)
                if not redis.lrem(clients.QUEUE, 1, message):
                    return True
                self._playground.change("thaw", agent)
                return False

            until(taken_while_frozen, self._limit, every=0.2)
        self._screen.say(f"{PROMPT}freeze {agent}\n{PROMPT}submit {content}", bold=True)
        self._screen.say(f"LPUSH {clients.QUEUE} {message}")

    def _translated(self, line: str) -> str:
        """Replace `<id>` by that text in the learner's language."""
        return re.sub(r"<([\w.]+)>", lambda found: self._playground.texts(found[1]), line)

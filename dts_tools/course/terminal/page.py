"""StepPage: prints one step of the course: its assignment, what was checked, and what went wrong."""

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from rich.console import Console
from rich.rule import Rule
from rich.syntax import Syntax
from rich.text import Text

from dts_tools.course import java
from dts_tools.course.course import Lesson, lessons
from dts_tools.course.folder import StudentFolder
from dts_tools.course.grading import StepResult, headline
from dts_tools.course.java_texts import texts_for_java
from dts_tools.course.shell_commands import abridged, runnable, with_prompt
from dts_tools.course.source import excerpt
from dts_tools.course.trace import CHECK, KAFKA, REDIS, SHELL, ZOOKEEPER, Event
from dts_tools.demo.terminal.wrapping import paragraphs
from dts_tools.output.console import one_line
from dts_tools.output.lanes import Lanes
from dts_tools.output.values import aligned

MARGIN = 4
LAST = 3
"""How many of the last things that were done are shown with a mistake."""
PRINTED = 12
"""How many lines of all programs together are shown, but at least two of each."""
NARROWEST = 24
"""The least width of the texts beside the arrows of a diagram."""


class StepPage:
    """Prints one step in one language. It is also the audience of its check.

    `in_java` says that the student's project is in Java. By default, the project in the current directory decides.
    """

    def __init__(self, console: Console, lesson: Lesson, language: str, *, in_java: bool | None = None) -> None:
        self._console, self._lesson = console, lesson
        self._in_java = java.is_java(StudentFolder(Path.cwd())) if in_java is None else in_java
        self._texts = texts_for_java(lesson, language) if self._in_java else lesson.texts(language)
        self._name = lesson.step.name
        self._confirmed: set[str] = set()

    def title(self) -> None:
        """Print number and title."""
        self._console.print()
        title = f"{self._lesson}  {self._texts(f'{self._name}.title')}"
        self._console.print(Rule(Text(title, style="bold"), align="left", style="cyan"))

    def assignment(self, *, why: bool = True, offer_starter: bool = True) -> None:
        """Print the assignment, after the problem that it solves."""
        if why:
            self.prose(self._texts(f"{self._name}.why"))
            self._console.print()
        self._console.print(Text(self._texts("step.task"), style="bold"))
        self.prose(self._texts(f"{self._name}.write"))
        if offer_starter and self._lesson.starters():
            self._console.print()
            self.prose(self._texts("java.starter" if self._in_java else "starter.offer", number=self._lesson))

    def invite(self) -> None:
        """Print how to see the problem."""
        self._console.print()
        self._console.print(Text(self._texts("step.see", number=self._lesson), style="dim"))

    def offer_solution(self) -> None:
        """Print how to get our solution."""
        has_java = self._in_java and java.solutions(self._lesson.stage)
        offer = "java.offer" if has_java else "solution.offer"
        self._console.print()
        self.prose(self._texts("solution.way" if self._lesson.step.answer else offer, number=self._lesson))

    def code(self, name: str, text: str) -> None:
        """Print a program, in colours on a terminal."""
        self._console.print()
        self._console.print(Text(name, style="bold"))
        syntax = Syntax(text, Syntax.guess_lexer(name.partition(":")[0]), theme="ansi_dark", background_color="default")
        self._console.print(syntax if self._console.is_terminal else Text(text), soft_wrap=True)

    def hint(self) -> None:
        """Print the hint and a link."""
        self._console.print()
        self._console.print(Text(self._texts("step.hint"), style="bold"))
        self.prose(self._texts(f"{self._name}.hint"))
        self._aside("read", self._texts(f"{self._name}.read"))

    # While it is checked

    def did(self, command: str) -> None:
        pass

    def held(self, claim: str, values: Mapping[str, object]) -> None:
        right = self._texts.get(f"{self._name}.{claim}.right", **values)
        # A check may repeat a fault until it hits, or check the same claim after each fault.
        if right and right not in self._confirmed:
            self._confirmed.add(right)
            self.prose(one_line(right), sign=("✓ ", "bold green"))

    def saw(self, command: str, seen: str) -> None:
        pass

    def told(self, text: str, values: Mapping[str, object]) -> None:
        pass

    def asked(self, text: str) -> None:
        pass

    # Afterwards

    def wrong(self, verdict: StepResult) -> None:
        """Print what was done, expected and found, and where to get help."""
        wrong = verdict.wrong
        if wrong is None:
            return
        self._draw(verdict)
        self.prose(headline(verdict, self._texts), sign=("✗ ", "bold red"), style="red")
        self._console.print()
        for command in wrong.before or verdict.done[-LAST:]:
            self._line(with_prompt(abridged(runnable(command))), "dim")
        if wrong.sight:
            if wrong.sight.command:
                self._line(f"$ {runnable(wrong.sight.command)}", "bold")
            names = aligned(self._texts("step.expected"), self._texts("step.found"))
            nothing = self._texts("step.nothing")
            for name, value, style in zip(names, (wrong.sight.expected, wrong.seen), ("green", "red"), strict=True):
                self._line(f"{name}  {value or nothing}", style)
        elif wrong.seen:
            self._line(wrong.seen, "red")
        self._printed(verdict)
        self._console.print()
        self._aside("hint", f"dts learn {self._lesson} --hint")
        self._aside("read", self._texts(f"{self._name}.read"))
        self._aside("seed", f"dts learn {self._lesson} --seed {verdict.seed} --stay")

    def passed(self, done: Sequence[str]) -> None:
        """Print the progress, and where dts does the same."""
        stage = lessons(self._lesson.stage)
        count = sum(str(lesson) in done for lesson in stage)
        bar = "■" * count + "□" * (len(stage) - count)
        progress = self._texts("step.progress", done=count, all=len(stage), stage=self._lesson.stage)
        self._console.print()
        self._console.print(
            Text.assemble(
                (self._texts("step.done", number=self._lesson), "bold green"), f"  {bar}  ", (progress, "dim")
            )
        )
        self._console.print()
        self.prose(self._texts(f"{self._name}.source"))
        self._name_sources()
        self._aside("solution", f"dts learn {self._lesson} --solution")

    def prose(self, text: str, sign: tuple[str, str] = ("", ""), style: str = "") -> None:
        """Print paragraphs after a sign."""
        prose(self._console, text, sign, style)

    def _name_sources(self) -> None:
        """Print where dts does the same."""
        for place in self._lesson.step.source:
            self._aside("source", str(excerpt(place) or place.path))

    def _draw(self, verdict: StepResult) -> None:
        """Print the diagram. It comes before the mistake, which has to stay on a small screen."""
        if lines := list(diagram(verdict.events, self._console.width - MARGIN, self._texts("step.lost"))):
            self._console.print()
            self.prose(self._texts("step.diagram"))
            for line in lines:
                self._line(line, "")
            self._console.print()

    def _printed(self, verdict: StepResult) -> None:
        """Print the last lines of the programs, or only of those that have ended by themselves."""
        shown = [output for output in verdict.said if output.exit_code is not None] or verdict.said
        for output in shown:
            if output.exit_code is not None:
                self._line(self._texts("step.ended", program=output.program, code=output.exit_code), "red")
            if output.lines:
                self._line(self._texts("step.printed", program=output.program), "")
                for line in output.lines[-max(2, PRINTED // len(shown)) :]:
                    self._line(f"  {line}", "dim")

    def _line(self, text: str, style: str) -> None:
        for line in text.splitlines() or [""]:
            self._console.print(Text(" " * MARGIN + one_line(line), style=style), soft_wrap=True)

    def _aside(self, label: str, text: str) -> None:
        names = aligned(*(self._texts(f"step.{name}") for name in ("read", "hint", "seed", "source", "solution")))
        width = dict(zip(("read", "hint", "seed", "source", "solution"), names, strict=True))
        self._console.print(Text.assemble((f"{width[label]}  ", "dim"), text), soft_wrap=True)


def prose(console: Console, text: str, sign: tuple[str, str] = ("", ""), style: str = "") -> None:
    """Print paragraphs after a sign, wrapped to the width of the console. Indented ones are code and not wrapped."""
    margin = len(sign[0])
    lead = sign
    for number, part in enumerate(text.split("\n\n")):
        if number:
            console.print()
        code = part.startswith("    ")
        for line in part.splitlines() if code else paragraphs(part, console.width - margin):
            console.print(Text.assemble(lead, (line, "bold" if code else style)), soft_wrap=True)
            lead = (" " * margin, "")


def diagram(events: Sequence[Event], width: int, lost: str) -> Iterator[str]:
    """Yield the lines that draw what a student's programs did before a mistake.

    There are none if no program has sent or run anything. `lost` is the remark for a lost answer.
    """
    if not any(event.source == SHELL or (event.target and event.source != CHECK) for event in events):
        return
    used = {name for event in events for name in (event.source, event.target) if name}
    first = [name for name in (CHECK, REDIS, ZOOKEEPER, KAFKA) if name in used]
    lanes = Lanes([*first, *sorted(used - {*first, SHELL}), *(used & {SHELL})], 4)
    room = max(NARROWEST, width - len(lanes.head) - 1)
    yield lanes.head.rstrip()
    for event in events:
        remarks = [f"{event.count} ×" if event.count > 1 else "", f"({lost})" if event.lost else ""]
        text = " ".join(filter(None, [*remarks, one_line(event.text)]))
        row = lanes.row(event.source, event.target, dashed=event.lost)
        for line in textwrap.wrap(
            text, room, subsequent_indent="  ", max_lines=2, placeholder=" …", break_on_hyphens=False
        ):
            yield f"{row} {line}"
            row = lanes.row()

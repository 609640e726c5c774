"""DemonstrationPage: demonstrates the problem of a step with one of our programs, and first asks what people expect."""

import re
from collections.abc import Mapping

from rich.console import Console
from rich.live import Live
from rich.text import Text

from dts_tools.course.check_run import CheckRun
from dts_tools.course.course import Lesson, write_programs
from dts_tools.course.servers import Servers
from dts_tools.course.shell_commands import runnable, with_prompt
from dts_tools.course.terminal.page import StepPage
from dts_tools.demo.terminal.pace import Pace
from dts_tools.output.console import one_line

_START_OF_OUR_PROGRAM = re.compile(r"(?P<setting>\w+=\S+) python (?P<role>\w+)\.py")


class DemonstrationPage(StepPage):
    """The page of a demonstration. `pace` decides how long a question is shown."""

    def __init__(self, console: Console, lesson: Lesson, language: str, pace: Pace, *, in_java: bool = False) -> None:
        super().__init__(console, lesson, language, in_java=in_java)
        self._pace = pace

    def play(self, servers: Servers, seed: int) -> None:
        """Run the demonstration. Raises Quit, or CheckFailed if the problem does not happen."""
        lesson = self._lesson
        ours = {role: path.read_text(encoding="utf-8") for role, path in lesson.mistaken().items()}
        commands = write_programs(ours, servers.notes)
        trial = CheckRun(servers, commands, servers.notes, self, seed=seed)
        try:
            lesson.step.show(trial)
        finally:
            trial.close()
            servers.empty()

    def did(self, command: str) -> None:
        if self._in_java and (start := _START_OF_OUR_PROGRAM.fullmatch(command)):
            command = self._texts("java_show.start", **start.groupdict())
        self._console.print(Text(with_prompt(one_line(runnable(command))), style="bold"), soft_wrap=True)

    def saw(self, command: str, seen: str) -> None:
        if command:
            self.did(command)
        for line in (seen or self._texts("step.nothing")).splitlines():
            self._console.print(Text(f"  {one_line(line)}", style="yellow"), soft_wrap=True)

    def told(self, text: str, values: Mapping[str, object]) -> None:
        self._console.print()
        self.prose(self._texts(f"{self._name}.{text}", **values), style="bold red")

    def asked(self, text: str) -> None:
        question = self._texts(f"{self._name}.{text}")
        self._console.print()
        self.prose(question, style="bold cyan")
        self._pace.settle()
        if self._pace.hint:
            with Live(
                Text(self._texts("show.key"), style="dim"), console=self._console, auto_refresh=False, transient=True
            ):
                self._pace.rest(question)
        self._console.print()

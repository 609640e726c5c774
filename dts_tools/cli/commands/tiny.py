"""`dts tiny`: runs the tiny version of a stage."""

import sys
from contextlib import suppress
from typing import TYPE_CHECKING

import click

from dts_tools.cli.commands.demo import LANGUAGES
from dts_tools.cli.errors import CommandError
from dts_tools.output.console import colour_wanted
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from dts_tools.tiny.playground import Playground


class _UsageError(CommandError):
    """Wrong usage. Unlike click's error, it adds no English lines to the message."""

    exit_code = ExitCode.USAGE


@click.command(short_help="Run a stage's tiny version: one short file per process.")
@click.argument("stage", type=click.Choice(["1", "2", "3", "4", "5"]), metavar="{1|2|3|4}")
@click.option("--show", "name", metavar="NAME", help="Play the tour or a fault from the stage's README, then end.")
@click.option("--by-hand", is_flag=True, help="Start only the servers, and print the command for each process.")
@click.option("--lang", type=click.Choice(LANGUAGES), help="The language of the texts.  [default: from $LANG]")
def tiny(stage: str, name: str | None, by_hand: bool, lang: str | None) -> None:
    """Run the tiny version of a stage: one file of at most 80 lines for each process, which imports nothing of dts.

    It starts private servers on this machine, shows the output of each process with its name, and reads commands:
    submit tasks, look into the servers, and kill, freeze or start a process. Ctrl-C stops everything and deletes the
    data. Stages 2 to 4 need ZooKeeper or Kafka: run `dts infra install --only zookeeper,kafka` once.

    \b
    Examples:
      dts tiny 2                        run it, and type commands
      dts tiny 2 --show tour            watch what ZooKeeper is for
      dts tiny 2 --show two-leaders     watch a fault that the real stage prevents
      dts tiny 2 --by-hand              run each file yourself, in a terminal of its own

    Exit codes: 0 ended, or shown · 1 a process did not start, or a show went differently · 2 wrong usage ·
    5 a server, its jars or Java is missing · 130 a show was interrupted.
    """
    from dts_tools.cli.views.cluster import signals_as_interrupt, translating_errors
    from dts_tools.demo.engine.texts import language_of, load
    from dts_tools.learning_path.directions import language_option, what_next
    from dts_tools.learning_path.steps import PathStep
    from dts_tools.tiny.playground import Mistake, playground
    from dts_tools.tiny.screen import Screen
    from dts_tools.tiny.shows import TOUR, Player, shows_of
    from dts_tools.tiny.versions import VERSIONS

    language = lang or language_of()
    screen, texts = Screen(colour=colour_wanted(sys.stdout)), load("dts_tools.tiny", language)
    if int(stage) not in VERSIONS:
        raise _UsageError(texts("usage.stage", stage=stage, option=language_option(language)))
    shows = shows_of(int(stage))
    if name is not None and name not in shows:
        raise _UsageError(texts("usage.show", stage=stage, name=name, known=", ".join(shows)))
    if name and by_hand:
        raise _UsageError(texts("usage.both"))
    try:
        with translating_errors(), signals_as_interrupt(), playground(VERSIONS[int(stage)], screen, texts) as running:
            if name:
                Player(running).play(shows[name])
            else:
                with suppress(KeyboardInterrupt):
                    _converse(running, by_hand=by_hand)
    except Mistake as mistake:
        raise CommandError(str(mistake)) from None
    screen.say("\n" + texts(f"shown.{stage}.{name}" if name else "stopped"), bold=True)
    screen.say("\n" + texts("faults"))
    for fault in shows:
        if fault not in (TOUR, name):
            screen.say(f"  dts tiny {stage} --show {fault}{language_option(language)}")
    screen.say(what_next(PathStep(int(stage), "tiny"), language), bold=True)


def _converse(running: Playground, *, by_hand: bool) -> None:
    from dts_tools.learning_path.directions import source_path
    from dts_tools.tiny.prompt import Prompt
    from dts_tools.tiny.shows import TOUR, shows_of

    screen, texts, version, prompt = running.screen, running.texts, running.version, Prompt(running)
    if by_hand:
        introduction = prompt.by_hand()
    else:
        running.start_all([program.name for program in version.programs])
        files = dict.fromkeys(f"  {source_path(program.file)}" for program in version.programs)
        tour = [f"`{step.command}`" for step in shows_of(version.stage)[TOUR].steps if step.command]
        introduction = "\n".join((texts("files"), *files, texts("next", commands=", ".join(tour))))
    screen.say(f"\n{texts('commands')}\n{prompt.help()}\n\n{introduction}\n")
    prompt.run()

"""`dts learn`: a course in which people write the parts of a scheduler themselves."""

from typing import TYPE_CHECKING

import click

from dts_tools.cli.commands.demo import LANGUAGES
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem


def complete_step(_: click.Context, __: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """The steps, with their titles."""
    from click.shell_completion import CompletionItem

    from dts_tools.course.course import lessons
    from dts_tools.demo.engine.texts import language_of

    language = language_of()
    return [
        CompletionItem(str(one), help=one.texts(language)(f"{one.step.name}.title"))
        for one in lessons()
        if str(one).startswith(incomplete)
    ]


@click.command(short_help="Write the parts of a scheduler yourself.")
@click.argument(
    "what",
    nargs=-1,
    metavar="[STEP [ANSWER] | start [LANGUAGE | STAGE | STEP] | report DIR...]",
    shell_complete=complete_step,
)
@click.option("--show", "mode", flag_value="show", help="Show the problem with an example program.")
@click.option("--hint", "mode", flag_value="hint", help="Print the task again, and its hint.")
@click.option("--solution", "mode", flag_value="solution", help="Print our solution.")
@click.option("--diff", "mode", flag_value="diff", help="Print what our solution changes since the step before.")
@click.option("--save", "mode", flag_value="save", help="Write our solution into the new folder solution-STEP.")
@click.option("--watch", "mode", flag_value="watch", help="Check again each time you save a file.")
@click.option("--stay", is_flag=True, help="After a mistake, keep the servers running until you press a key.")
@click.option("--seed", type=int, metavar="N", help="Repeat a check with the same values.")
@click.option("--json", "as_json", is_flag=True, help="Print one JSON document.")
@click.option("--csv", "as_csv", is_flag=True, help="report: print the points for a spreadsheet.")
@click.option(
    "--stage",
    "stages",
    type=click.IntRange(1, 5),
    multiple=True,
    metavar="N",
    help="report: only this stage; repeatable.",
)
@click.option(
    "--sandbox/--no-sandbox",
    default=None,
    help="report: without a sandbox, the programs run with all your rights.  [default: sandbox]",
)
@click.option(
    "--jobs",
    type=click.IntRange(1),
    metavar="N",
    help="report: check so many folders at once.  [default: two for each core, at most 8]",
)
@click.option("--lang", type=click.Choice(LANGUAGES), help="The language of the texts.  [default: from $LANG]")
@click.pass_context
def learn(
    ctx: click.Context,
    what: tuple[str, ...],
    mode: str | None,
    stay: bool,
    seed: int | None,
    as_json: bool,
    lang: str | None,
    as_csv: bool,
    stages: tuple[int, ...],
    sandbox: bool | None,
    jobs: int | None,
) -> None:
    """Write an agent and a scheduler yourself, in any language. dts starts your programs, breaks things on purpose, and
    says what went wrong.

    Without STEP it checks your next open step, from the stage that you last started or checked. The programs belong
    into the current folder; its learn.toml says how to start them. Their servers are private ones, of which nothing is
    left afterwards. Programs that pass are copied to passed/stage-N, from which `report` runs them.

    \b
    Examples:
      dts learn start             make a first agent here, in Python; or `start java`, `start sh`
      dts learn start 2           begin or continue stage 2: print its next task
      dts learn start 2.1         make the starter of a step that begins a new program or library
      dts learn                   check the next step
      dts learn 1.6 --show        see what goes wrong without step 1.6
      dts learn 1.6 --diff        if you are stuck: what our solution adds in step 1.6
      dts learn --watch           check at each save
      dts learn 1                 check all steps of stage 1
      dts learn 5.1 frozen agent-2    answer the question of step 5.1, which has no program
      dts learn report class/*    check the folders of a class
      dts learn report class/* --stage 1 --csv    their points for stage 1

    Exit codes: 0 passed · 1 a mistake was found · 2 wrong usage, or no learn.toml here ·
    5 the servers of the check did not start, or a folder was not checked · 130 Ctrl-C.
    """
    from dts_tools.cli.views.cluster import translating_errors
    from dts_tools.course.terminal.dispatch import LearnOptions, run
    from dts_tools.demo.engine.texts import language_of

    with translating_errors(start_failed=ExitCode.UNREACHABLE):
        language = lang or language_of()
        code = run(LearnOptions(what, mode or "", language, stay, seed, as_json, as_csv, stages, sandbox, jobs))
    ctx.exit(code)

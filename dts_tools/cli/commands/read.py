"""`dts read`: prints the guide to a stage's real code. Internal."""

import shlex

import click

from dts_tools.cli.commands.demo import LANGUAGES
from dts_tools.cli.options import json_option
from dts_tools.output.console import page_console, print_json


@click.command(short_help="Show which files of a stage's real code to read.")
@click.argument("stage", type=click.IntRange(1, 5))
@click.option("--lang", type=click.Choice(LANGUAGES), help="The language of the texts.  [default: from $LANG]")
@json_option
def read(stage: int, lang: str | None, as_json: bool) -> None:
    """Show the few files that hold the idea of STAGE, 1 to 5, and where they are on this machine.

    For each part of the tiny version, it names the real code and the fault that the extra code prevents.

    \b
    Examples:
      dts read 2
      vim $(dts read 2 --json | jq -r '.files[]')

    Exit codes: 0 shown · 2 there is no such stage.
    """
    from dts_tools.demo.engine.texts import language_of, load
    from dts_tools.learning_path.directions import TEXTS, source_path, what_next
    from dts_tools.learning_path.reading import plain_lines, reading_guide
    from dts_tools.learning_path.steps import PathStep

    language = lang or language_of()
    guide, texts = reading_guide(stage, language), load(TEXTS, language)
    files = [source_path(file) for file in guide.files]
    if as_json:
        print_json({"stage": stage, "files": files, "readme": str(guide.readme), "text": guide.text})
        return
    console = page_console()
    console.print(texts("read.title", stage=stage), style="bold", end="\n\n")
    click.echo("\n".join(plain_lines(guide.text, console.width)))
    click.echo(f"{texts('read.open')}\n  less {shlex.join(files)}")
    click.echo(f"{texts('read.more')}\n  less {shlex.quote(str(guide.readme))}")
    click.echo(texts("read.server"))
    console.print(what_next(PathStep(stage, "read"), language), style="bold", soft_wrap=True)

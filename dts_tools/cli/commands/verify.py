"""`dts verify`: checks a stage's claims on the running system."""

import secrets
from typing import TYPE_CHECKING

import click

from common.domain.errors import Unavailable
from dts_tools.cli.commands.demo import LANGUAGES, complete_stage, scenario_of
from dts_tools.cli.errors import CHECK_SERVER, NoServer, print_error
from dts_tools.cli.options import json_option, server_option
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from dts_tools.demo.engine.observer import AttachedSystem
    from dts_tools.lab.stages import StageSpec


@click.command(short_help="Check a stage's claims on the running system.")
@click.argument("stage", shell_complete=complete_stage)
@click.option("--lang", type=click.Choice(LANGUAGES), help="The language of the texts.  [default: from $LANG]")
@click.option(
    "--within",
    type=float,
    default=15.0,
    show_default=True,
    metavar="SECONDS",
    help="The time limit for each check; up to four times as long on a busy machine.",
)
@json_option
@server_option
@click.pass_context
def verify(
    ctx: click.Context, stage: str, lang: str | None, within: float, as_json: bool, redis_url: str | None
) -> None:
    """Check the claims of `dts demo STAGE` on a running system, except those that need a failure: nothing is killed or
    stopped. For each claim it shows the expected result, the actual result, and a command to see it yourself.

    It submits a few tasks, lists them, and leaves them in the store. The system may have any number of processes.

    \b
    Examples:
      dts up 1 -d && dts verify 1
      dts verify 1 --redis-url redis://10.0.0.7:6379/0
      dts verify 1 --json | jq -r '.claims[] | select(.verdict != "held").id'

    Exit codes: 0 all claims are true · 1 a claim is false · 2 the check could not run: nothing runs, another stage
    runs, no agent is live, Redis can't be reached, all slots are in use, or there is no such stage.
    """
    from dts_tools.cli.attach import attached
    from dts_tools.cli.views.cluster import translating_errors
    from dts_tools.demo.engine.texts import language_of
    from dts_tools.demo.terminal.reporters import make_reporter
    from dts_tools.demo.terminal.verifier import Verifier

    with translating_errors():
        spec, scenario = scenario_of(stage)
    paper = make_reporter(spec, scenario, lang or language_of(), as_json=as_json)
    prefix = f"verify-{secrets.token_hex(3)}-"
    advice = f"`dts up {stage} -d` starts this stage here; --redis-url selects another system."
    try:
        with attached(redis_url, prefix) as there:
            why = _obstacle(there, spec)
            if not why:
                ctx.exit(Verifier(there, scenario, paper, prefix, within).run())
    except Unavailable as error:
        why, advice = str(error), advice if isinstance(error, NoServer) else CHECK_SERVER
    paper.nothing(why)
    print_error(f"can't check: {why}", advice)
    ctx.exit(ExitCode.USAGE)


def _obstacle(there: AttachedSystem, spec: StageSpec) -> str:
    """Return why this system can't be checked, or ''."""
    if there.stage not in (None, spec.number):
        return f"stage {there.stage} runs here, not stage {spec.number}"
    picture = there.observer.look()
    while not (picture.away or there.observer.went_round):
        picture = there.observer.look()
    if picture.away:
        return picture.away
    agents = [member for member in picture.members if member.role == "agent"]
    if agents and not any(member.state == "running" for member in agents):
        return f"no agent runs: {', '.join(f'{agent.name} is {agent.state}' for agent in agents)}"
    if not any(lease.fields for lease in picture.leases.values()):
        return f"no agent is live at {there.place}"
    return ""

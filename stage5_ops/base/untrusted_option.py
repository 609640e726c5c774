"""The option --untrusted of the commands that start or install an agent."""

import click

untrusted_option = click.option(
    "--untrusted",
    type=click.Choice(["run", "refuse", "sandbox"]),
    help="What this machine does with tasks that no admin wrote; see `dts docs sandbox`.  "
    "[default: as before, or sandbox]",
)

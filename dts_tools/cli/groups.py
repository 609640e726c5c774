"""ExtensibleGroup: a group of commands to which plug-ins can add their own. Internal."""

import click

from common.process.plugins import plugin_modules


class ExtensibleGroup(click.Group):
    """Also has the commands in `SUBCOMMANDS[name of the group]` of each plug-in's commands.py.

    Plug-ins are loaded only for the help, and for a command that the group itself does not have.
    """

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted({*self.commands, *self._added()})

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return self.commands.get(cmd_name) or self._added().get(cmd_name)

    def _added(self) -> dict[str, click.Command]:
        groups = (getattr(module, "SUBCOMMANDS", {}) for module in plugin_modules("commands"))
        return {command.name: command for added in groups for command in added.get(self.name, ())}

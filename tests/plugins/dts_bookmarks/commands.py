"""`dts bookmark`."""

import click

from dts_tools.cli.options import json_option, tasks_option

PATH = "/api/v1/bookmarks"


@click.command(short_help="Store a bookmark.")
@click.argument("name")
@click.argument("url")
@json_option
@tasks_option
@click.pass_context
def bookmark(ctx: click.Context, name: str, url: str, as_json: bool, redis_url: str | None) -> None:
    """Store URL as the bookmark NAME.

    \b
    Examples:
      dts bookmark wiki https://example.com/wiki

    \b
    Exit codes: 0 stored · 5 no server
    """
    from dts_client.resources import item_path
    from dts_tools.cli.connection import open_tasks
    from dts_tools.output.console import print_json

    with open_tasks(ctx, redis_url) as connection:
        answer = connection.http.ask("PUT", item_path(PATH, name), {"url": url})["answer"]
    if as_json:
        print_json({"answer": answer})
    else:
        click.echo(answer)


COMMANDS = [bookmark]

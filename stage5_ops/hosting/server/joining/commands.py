"""`dts server token` and `dts server join`."""

import shlex
import sys
from collections.abc import Iterator, Sequence
from math import ceil
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from common.domain.errors import DtsError, Rejected, Unanswered, Unavailable, Unready
from dts_tools.cli.errors import Refused
from dts_tools.cli.options import SECONDS, json_option
from dts_tools.output.console import print_json, print_note
from stage5_ops.agents.enrollment.commands import enrollment_options, open_enrollment
from stage5_ops.base.data_option import data_option, own_directory
from stage5_ops.base.files import config_directory

if TYPE_CHECKING:
    from stage5_ops.hosting.server.joining.applicant import Applicant
    from stage5_ops.hosting.server.joining.protocol import Offer
    from stage5_ops.hosting.server.joining.record import JoinRecord


@click.command(short_help="Print the command that adds a server.")
@click.option("--expires", type=SECONDS, default="1h", show_default=True, help="How long the token is valid.")
@click.option("--url", help="The address at which the new server joins.  [default: that of a server that answers]")
@enrollment_options
def token(expires: float, url: str | None, as_json: bool, **where: Any) -> None:
    """Create a token for one further server, and print the command to run there. Its holder gets every key.

    It needs the role admin at the API, or access to a server's data directory (--data). `dts agent tokens` lists it,
    and `dts agent revoke-token` revokes it.

    \b
    Examples:
      dts server token
      dts server token --expires 10m --json

    \b
    Exit codes: 0 created · 2 wrong usage · 4 not allowed, or no server can join yet · 5 no server
    """
    from stage5_ops.agents.enrollment.join_command import url_problem
    from stage5_ops.agents.enrollment.models import MAX_SERVER_SECONDS

    if not 60 <= expires <= MAX_SERVER_SECONDS:
        raise click.BadParameter("it must be between 1m and 1d.", param_hint="--expires")
    with open_enrollment(**where) as api:
        if "plain" in map(url_problem, api.http.urls.split(",")):
            raise Refused("this token must not travel over plain HTTP. Log in with https://, or use --data on a server")
        created = api.create_server_token(ceil(expires))
        try:
            known = [*api.http.urls.split(","), *_own_urls(where["data"]), created["url"] or ""]
            answered, offer = _first_offer([url] if url else known, created["token"])
        except DtsError, Refused:
            api.revoke_join_token(created["tokenId"])
            raise
    # A name that all servers share may lead to one that is down, or to a proxy.
    url = url or offer.url or answered
    words = ["dts", "service", "install", "server", url, created["token"]]
    command = shlex.join([*words, *(["--private-address", "IP"] if offer.members else []), "--now"])
    if as_json:
        print_json(created | {"url": url, "command": command})
        return
    click.echo(command)
    replace_ip = ", with its private address in place of IP" if offer.members else ""
    print_note(f"Run this on the new server before {created['expiresAt'][:16].replace('T', ' ')} UTC{replace_ip}.")
    print_note("As a user, run `loginctl enable-linger` there first. Without systemd, use `dts server join`.")
    print_note(f"It hands over every key, and works once. To revoke it: dts agent revoke-token {created['tokenId']}")


def _own_urls(data: Path | None) -> Iterator[str]:
    from stage5_ops.base.data_directory import DataDirectory
    from stage5_ops.hosting.server.addresses import Address

    if (path := own_directory(data)) and (listen := DataDirectory(path).state().listen):
        yield f"https://{Address.parse(listen).local}"


def _first_offer(urls: Sequence[str], text: str) -> tuple[str, Offer]:
    """Try the token without using it up. Returns the first address that answers, and its offer."""
    from stage5_ops.agents.enrollment.token_format import JoinToken
    from stage5_ops.hosting.server.joining.applicant import ask
    from stage5_ops.hosting.server.joining.protocol import OFFER
    from stage5_ops.hosting.server.joining.record import JoinRecord

    failures = []
    for url in dict.fromkeys(url for url in urls if url.startswith("https://")):
        try:
            return url, ask(OFFER, url, JoinToken.parse(text, server=True), JoinRecord().claim)
        except Unavailable as error:
            failures.append(f"{error}. ")
        except Rejected as error:
            raise Refused(str(error)) from error
    raise Unready(
        f"no server answers over HTTPS. {''.join(failures)}Start one with --listen 0.0.0.0:8443 and "
        "--private-address IP, or name its https:// address with --url"
    )


@click.command(short_help="Make this machine a further server.")
@click.argument("url")
@click.argument("token")
@click.option("--private-address", metavar="IP[:PORT]", help="This machine's address in the cluster's private network.")
@click.option("--listen", metavar="HOST:PORT", help="The address of its API.  [default: the other's port on 0.0.0.0]")
@click.option(
    "--env-file",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Gets the shared settings.  [default: ~/.config/dts/server.env; for root /etc/dts/server.env]",
)
@json_option
@data_option
def join(url: str, token: str, data: Path | None, env_file: Path | None, as_json: bool, **given: str | None) -> None:
    """Fetch the keys and the shared settings with a TOKEN from `dts server token`, and print the command that starts
    this server. `-` reads the token from standard input. After a failure, repeat it with the same token.

    With systemd, `dts service install server URL TOKEN` does both steps.

    \b
    Examples:
      dts server join https://10.0.0.1:8443 TOKEN --private-address 10.0.0.2

    \b
    Exit codes: 0 joined · 2 an option, the directory or a port can't be used · 4 refused · 5 a server can't be reached
    """
    from stage5_ops.base.data_directory import DataDirectory
    from stage5_ops.hosting.server.joining.applicant import Applicant

    directory, settings = DataDirectory(data), (env_file or config_directory() / "server.env").absolute()
    record = run_join(Applicant(directory, settings, given["private_address"] or "", given["listen"] or ""), url, token)
    options = ["--listen", record.listen, *(word for name in record.names for word in ("--name", name)), "--no-agent"]
    command = f"(set -a; . {shlex.quote(str(settings))}; exec dts server{directory.option} {shlex.join(options)})"
    if as_json:
        print_json({"data": str(directory.path), "envFile": str(settings), "command": command})
    else:
        print_note("Start the server with this command, and then check it with `dts server list`:")
        click.echo(command)


def run_join(applicant: Applicant, url: str, token: str) -> JoinRecord:
    """Join, and print what the admin should know."""
    from stage5_ops.base.agent_api import errors

    try:
        record, notes = applicant.join(url, sys.stdin.readline() if token == "-" else token)  # noqa: S105
    except Unanswered as error:
        raise Unavailable(f"{error}. Repeat this command with the same token") from error
    except errors.Refused as error:
        raise Refused(str(error)) from error
    for note in notes:
        print_note(note)
    return record

"""The output of `dts infra`: the installed files and the running servers."""

import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from dts_tools.cli.views.cluster import STATE_STYLES
from dts_tools.cli.views.cluster import record as member_record
from dts_tools.output.console import Cell, print_json, print_line, print_note, print_table, terminal

if TYPE_CHECKING:
    from dts_tools.lab.cluster.cluster import Cluster
    from dts_tools.lab.home import ClusterMember
    from dts_tools.lab.servers.java.install import Installed
    from dts_tools.lab.servers.java.jars import Jar
    from dts_tools.lab.servers.java.maven import Maven

Bytes = Callable[[int], None]


@contextmanager
def downloading() -> Iterator[tuple[Bytes, Bytes]]:
    """Show a progress bar on stderr, or one line in a pipe.

    Yields two functions, to be called with the size in bytes of each received part, and with the total size.
    """
    if not sys.stderr.isatty():
        yield lambda _: None, lambda whole: print_note(f"Downloading {_megabytes(whole)} ...") if whole else None
        return
    from rich.progress import BarColumn, DownloadColumn, Progress, TextColumn, TimeRemainingColumn, TransferSpeedColumn

    columns = (TextColumn("Downloading"), BarColumn(), DownloadColumn(), TransferSpeedColumn(), TimeRemainingColumn())
    with Progress(*columns, console=terminal(sys.stderr), transient=True) as bars:
        bar = bars.add_task("", total=None, visible=False)
        yield lambda size: bars.advance(bar, size), lambda whole: bars.update(bar, total=whole, visible=whole > 0)


def prepare(jars: Path) -> None:
    """Write the class archives that are missing. Without Java, do nothing: `show_installed` reports that."""
    from dts_tools.lab.errors import MissingServer
    from dts_tools.lab.servers import archives
    from dts_tools.lab.servers.java.jars import pinned

    with suppress(MissingServer):
        roles = [role for role in pinned() if archives.missing(role, jars)]
        if roles:
            print_note(f"Preparing {' and '.join(roles)} for faster starts ...")
        for role in roles:
            if not archives.write(role, jars):
                print_note(f"{role} will work, but not start faster: Java wrote no class archive.")


def show_installed(done: Installed, folder: Path, source: str, *, as_json: bool) -> dict[str, Any]:
    """Print which jars were installed, unless `as_json`. Returns them and Java. Raises MissingServer without Java."""
    from dts_tools.lab.servers.java.runtime import find_java

    ways = {
        "were installed before": done.were_there,
        "copied from Maven": done.copied,
        f"downloaded from {source}": done.downloaded,
    }
    if not as_json:
        how = ", ".join(f"{number} {way}" for way, number in ways.items() if number)
        print_line(
            f"{sum(ways.values())} jars in {folder}: {'nothing to do' if not (done.copied or done.downloaded) else how}"
        )
    java = find_java()
    counts = {"present": done.were_there, "copied": done.copied, "downloaded": done.downloaded}
    return {
        "jars": {"folder": str(folder), "source": source, **counts},
        "java": {"path": str(java.binary), "version": java.version},
    }


def install_clients(jars: Path) -> None:
    """Write launchers for the clients that this machine lacks, and print where they are."""
    from dts_tools.lab.clients.launchers import launcher_folder, write_launchers

    folder = launcher_folder(jars)
    try:
        names = write_launchers(folder)
    except OSError as error:
        print_note(f"The servers will work, but clients like zkCli.sh can't be written to {folder}: {error.strerror}.")
        return
    if names:
        print_note(f"With {folder} on PATH, you can run {', '.join(names)}.")


def install_programs(roles: Sequence[str], jars: Path, maven: Maven) -> dict[str, Any]:
    """Install SeaweedFS and Keycloak if they are asked for, and return the servers' paths. Raises MissingServer."""
    from dts_tools.lab.profile import Profile
    from dts_tools.lab.servers.java.install import install
    from dts_tools.lab.servers.keycloak import install_keycloak
    from dts_tools.lab.servers.postgres import postgres_programs
    from dts_tools.lab.servers.redis import available_binary
    from dts_tools.lab.servers.s3 import install_weed

    def download(file: Jar, folder: Path) -> None:
        with downloading() as (received, total):
            install([file], folder, maven, received, total)

    ways: dict[str, Callable[[], Path]] = {
        "keycloak": lambda: install_keycloak(jars, download, lambda: print_note("Building Keycloak, once ...")),
        "s3": lambda: install_weed(jars, lambda: print_note("Installing SeaweedFS with micromamba ...")),
        "redis": lambda: available_binary(Profile.REAL),
        "postgres": lambda: postgres_programs() / "postgres",
    }
    return {role: {"path": str(find())} for role, find in ways.items() if role in roles}


def show_programs(found: Mapping[str, Any], *, as_json: bool) -> None:
    """Print where the programs are."""
    if as_json:
        print_json(found)
        return
    titles = {"redis": "redis-server", "postgres": "PostgreSQL", "s3": "SeaweedFS", "keycloak": "Keycloak"}
    if "java" in found:
        titles = {"java": f"Java {found['java']['version']}", **titles}
    print_line(", ".join(f"{title} at {found[name]['path']}" for name, title in titles.items() if name in found))


def record(cluster: Cluster, member: ClusterMember) -> dict[str, Any]:
    """Return a server as a JSON object."""
    running = member.state == "running"
    address = f"127.0.0.1:{member.port}" if member.port else None
    answers = running and cluster.answers(member.name)
    return {**member_record(member), "address": address, "answers": answers, "log": str(cluster.log(member.name))}


def show(records: Sequence[Mapping[str, Any]]) -> None:
    """Print a table of all servers."""
    rows = [
        (
            one["name"],
            str(one["pid"] or "-"),
            Cell(one["state"], STATE_STYLES[one["state"]]),
            one["address"] or "-",
            Cell("yes", "green") if one["answers"] else Cell("no", "bold red"),
            one["log"],
        )
        for one in records
    ]
    print_table(("name", "pid", "state", "address", "answers", "log"), rows)


def _megabytes(size: int) -> str:
    return f"{size / 1_000_000:.1f} MB"

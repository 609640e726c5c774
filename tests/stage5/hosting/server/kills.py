"""Kills `dts server` at random moments under load, and checks that no confirmed task is lost or runs twice at once.

python -m tests.stage5.hosting.server.kills --kills 50
"""

import random
import secrets
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import click
import psutil

from common.domain.errors import Unavailable
from dts_client import Client, Status
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.until import until
from tests.stage5.hosting.server.running import QUICK, ServerProcess

COMMAND = "flock -n {0}/${{TASK_ID:?}} sleep 0.02 || [ $? != 1 ] || touch {0}/../overlap"
"""flock exits with 1 if another attempt has the lock."""
THREADS = 16


def kill_under_load(home: Path, kills: int, seed: int, pause: float = 0.8) -> int:
    """Returns how many tasks were confirmed. Raises AssertionError.

    THREADS threads submit a task at the same time, and again after `pause` seconds.
    """
    chance, confirmed, done = random.Random(seed), list[str](), threading.Event()
    (locks := home / "locks").mkdir()
    # Between a kill and the next start, Linux could give a port of its own choice to another program.
    listen = ("--listen", f"{LOOPBACK}:{next(free_ports())}")
    with ServerProcess(home, env={**QUICK, "DTS_MAX_LOST": "1000"}) as server:
        server.start(*listen)

        def submit(client: Client) -> None:
            with suppress(Unavailable):
                confirmed.append(client.submit(COMMAND.format(locks)).task_id)

        def load() -> None:
            with server.client() as client, ThreadPoolExecutor(THREADS) as threads:
                while not done.wait(pause):
                    list(threads.map(submit, [client] * THREADS))

        loader = threading.Thread(target=load)
        loader.start()
        try:
            until(lambda: confirmed, what="the first task")
            for _ in range(kills):
                # From the middle of a start to the time when tasks run again.
                done.wait(chance.uniform(0.2, 8.0))
                _kill(server, everything=chance.random() < 0.5)
                server.launch(*listen)
            server.wait_until_ready()
        finally:
            done.set()
            loader.join()
        with server.client() as client:
            unfinished = [one for one in confirmed if client.wait(one, 120).status is not Status.SUCCESS]
        assert not unfinished, f"seed {seed}: {unfinished}"
        assert not (home / "overlap").exists(), f"seed {seed}: two attempts ran at once"
        doctor = server.run("doctor", "--history", "--redis-url", f"unix://{server.data}/store/valkey.sock")
        assert doctor.returncode == 0, f"seed {seed}: {doctor.stdout}{doctor.stderr}"
        assert server.stop() == 0
    return len(confirmed)


def _kill(server: ServerProcess, *, everything: bool) -> None:
    """Kill it, and don't wait for its parts: the next start must cope with them."""
    assert server.process
    assert server.process.poll() is None, server.log + server.errors
    descendants = server.descendants() if everything else []
    server.process.kill()
    for process in descendants:
        # Killed tasks would count as failed if their agent saw it.
        with suppress(psutil.NoSuchProcess):
            if process.name().startswith(("dts-", "valkey")):
                process.kill()
    server.process.wait()


@click.command(help=__doc__)
@click.option("--kills", default=50, show_default=True)
@click.option("--seed", type=int, default=lambda: secrets.randbelow(1_000_000))
@click.option("--pause", default=0.0, show_default=True, help="Seconds between two bursts of submissions.")
def main(kills: int, seed: int, pause: float) -> None:
    click.echo(f"seed {seed}")
    with tempfile.TemporaryDirectory() as home:
        confirmed = kill_under_load(Path(home), kills, seed, pause)
    click.echo(f"{kills} kills: all {confirmed} confirmed tasks succeeded, and no attempts overlapped")


if __name__ == "__main__":
    main()

"""Measures a search through 1,000 archived logs of 20 KB: `python -m benchmarks.whole_logs`.

Only the oldest log has the texts, so each search reads all logs. It fails if a text is missed, or a search takes more
than a second. The processor time is that of this process, which acts as the task-manager.
"""

import random
import time
from contextlib import ExitStack, closing
from statistics import median

import click

from benchmarks.archive import BATCH, OUTPUT, end_runs, log_text, new_archive
from common.domain.query import Query
from common.redis_client.connect import connect
from common.store.keys import Keys
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.infra import servers
from dts_tools.lab.profile import Profile
from stage5_ops.history.archive.moving.mover import Mover, Timing
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.log_search.operations import StoreSearch
from tests.support.archives import opened

LOGS, AIM, ROUNDS = 1000, 1.0, 5
PLACES = {"beginning": ("ORA-00001", 1), "middle": ("ORA-01555", 1), "end": ("连接失败", 1), "nowhere": ("segfault", 0)}
"""Where a text is: the text, and how many logs have it."""


def _search(search: StoreSearch, text: str, expected: int) -> tuple[float, float]:
    """Return the seconds of a whole search, on the clock and on the processor."""
    found, cursor, begun, spent = 0, "", time.monotonic(), time.process_time()
    while True:
        page = search.search_output(text, Query(), 50, cursor)
        found += len(page.matches)
        if not (cursor := page.next_cursor):
            break
    if found != expected:
        raise click.ClickException(f"found {text} in {found} logs, but it is in {expected}")
    return time.monotonic() - begun, time.process_time() - spent


@click.command(help=__doc__)
@click.option("--servers", "on_servers", is_flag=True, help="Use PostgreSQL and S3, not SQLite and a folder.")
@click.option("--chinese", is_flag=True, help="Put colours and Chinese into each line, which is slower to search.")
def main(on_servers: bool, chinese: bool) -> None:
    texts = [log_text(random.Random(seed)) for seed in range(BATCH)]
    if chinese:
        texts = [text.replace(" /srv/data/part-", " \x1b[32m文件\x1b[0m") for text in texts]
    with ExitStack() as stack:
        archive = stack.enter_context(closing(opened(stack.enter_context(new_archive(on_servers=on_servers)).settings)))
        cluster = stack.enter_context(Cluster.temporary(servers(("redis",)), Profile.REAL))
        store = ArchivedStore(stack.enter_context(connect(cluster.redis_url)), Keys(), archive=archive)
        mover, half = Mover(store, archive, "benchmark", Timing(output=0, retention=0)), texts[0][: OUTPUT // 2]
        mover.attach()
        end_runs(store, 1, [f"ORA-00001\n{half}\nORA-01555\n{half}\n连接失败\n"])
        end_runs(store, LOGS - 1, texts)
        mover.settle()
        click.echo(f"{sum(archive.tables.totals().values())} archived logs; the median of {ROUNDS} searches")
        slowest = 0.0
        for place, (text, expected) in PLACES.items():
            rounds = [_search(StoreSearch(store), text, expected) for _ in range(ROUNDS)]
            clock, processor = map(median, zip(*rounds, strict=True))
            click.echo(f"{place:12}{clock:5.2f} s, processor time {processor:.2f} s")
            slowest = max(slowest, clock)
    if slowest > AIM:
        raise click.ClickException(f"a search took {slowest:.2f} s; the aim is {AIM:g} s")


if __name__ == "__main__":
    main()

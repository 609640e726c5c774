"""The server of fakeredis, made safe for threads that connect at the same time."""

from fakeredis import FakeServer  # noqa: TID251  the one place that uses it


class SharedFakeServer(FakeServer):
    """A FakeServer whose database 0 exists from the start.

    fakeredis (2.42) creates a database for its first connection, without a lock. If two threads connect at once, each
    can get a database of its own, and never sees what the other one writes.
    """

    def __init__(self) -> None:
        super().__init__()
        _ = self.dbs[0]
